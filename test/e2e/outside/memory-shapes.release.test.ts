import { afterEach, expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { isThorough } from "../../support/repetitions.ts";
import { LimitedCluster } from "./cgroups.ts";
import { type Cost, measure } from "./shapes/meter.ts";
import { paths, timeoutMs } from "./shapes/paths.ts";
import { type Shape, shapes } from "./shapes/shapes.ts";

// Goal: with the manual's minimum of memory, no bulk path on any shape of data is killed, blocks the event loop, or grows
// faster than its data.
// Method: each shape is written once, and all paths then run on it. Each server and the command line have a cgroup of
// 256 MiB. SLOW=1 adds ten times the size. PATHS=du,scrub chooses paths, and SCALES=10 sizes.

afterEach(cleanUp);

const limitMiB = 256;
const blockedMsMax = 200;
/** Ten times the data may take this many times the CPU time. Quadratic work would take a hundred. */
const growthMax = 30;
/** A shorter CPU time is mostly noise. */
const cpuMsMin = 500;
const scales = process.env.SCALES?.split(",").map(Number) ?? (isThorough ? [1, 10] : [1]);
const chosenPaths = process.env.PATHS?.split(",") ?? Object.keys(paths);

async function costsOf(title: string, shape: Shape, scale: number): Promise<Map<string, Cost>> {
  const http = { listen: `127.0.0.1:${freePorts(1)[0]}`, allowWrites: true };
  const options = { etcd: {}, history: { automatic: false }, settings: { http } };
  await using source = new LimitedCluster([limitMiB], options);
  await using commands = new LimitedCluster([limitMiB]);
  const client = source.client({ timeoutMs });
  const restart = async (settings = {}): Promise<void> => {
    await source.kill9(0);
    source.configure(0, undefined, { ...options, ...settings });
    source.restart(0);
    await client.get("k");
  };
  await restart();
  // This drops the start of the log, so a new member needs a snapshot however small the shape is.
  await client.purge();
  const urls = { etcdUrl: source.etcdUrls[0]!, httpUrl: `http://${http.listen}` };
  const costs = new Map<string, Cost>();
  const note = (path: string, cost: Cost): void => {
    const figures = [cost.serverMiB, cost.commandMiB, cost.blockedMs, cost.cpuMs].map(Math.round);
    const [server, command, blocked, cpu] = figures;
    console.log(
      `${title} ×${scale} | ${path} | server ${server} MiB | command ${command} MiB | blocked ${blocked} ms | CPU ${cpu} ms | ${cost.failure ?? "done"}`,
    );
    costs.set(path, cost);
  };
  let eventCount = 0;
  const written = await measure([source], commands, async () => {
    eventCount = await shape.fill({ client, ...urls }, scale);
  });
  note("writing", written);
  if (written.failure !== undefined) return costs;
  const [{ revision }] = await source.awaitEqual(timeoutMs);
  const data = {
    key: shape.key ?? "k/0000000",
    eventCount,
    revision: revision!,
    directory: commands.directory,
  };
  for (const path of chosenPaths) {
    await using other = new LimitedCluster([limitMiB]);
    commands.setLimit(0, path === "watch replay" ? (shape.watcherMiB ?? limitMiB) : limitMiB);
    const cost = await measure([source, other], commands, async (spent) => {
      const run = async (args: readonly string[], refusal?: RegExp): Promise<void> => {
        const { code, stderr, cpuMs } = await commands.runInside([
          "-e",
          source.endpoints,
          "--timeout",
          "20m",
          ...args,
        ]);
        spent.cpuMs += cpuMs;
        if (code !== 0 && !refusal?.test(stderr)) throw new Error(`status ${code}: ${stderr}`);
      };
      await paths[path]!({ ...data, source, other, client, run, restart });
    });
    note(path, cost);
    await other.kill9(0);
    rmSync(other.dataDir(0), { recursive: true, force: true });
    if (cost.failure !== undefined) {
      await commands.killCommand();
      await restart();
    }
    if ((await client.members()).members.length > 1)
      expect(await source.cli(["member", "remove", other.address(0)])).toMatchObject({ code: 0 });
  }
  return costs;
}

for (const [title, shape] of Object.entries(shapes))
  test(
    `in ${limitMiB} MiB, each bulk path handles ${title}`,
    async () => {
      const problems: string[] = [];
      let usual: Map<string, Cost> | undefined;
      for (const scale of scales) {
        const costs = await costsOf(title, shape, scale);
        for (const [path, { failure, blockedMs, cpuMs }] of costs) {
          const usualMs = Math.max(cpuMsMin, usual?.get(path)?.cpuMs ?? Infinity);
          if (failure !== undefined) problems.push(`${path} ×${scale}: ${failure}`);
          if (blockedMs > blockedMsMax) problems.push(`${path} ×${scale} blocks for ${blockedMs} ms`);
          if (cpuMs > growthMax * usualMs) problems.push(`${path} grows from ${usualMs} to ${cpuMs} ms`);
        }
        usual = costs;
      }
      expect(problems).toEqual([]);
    },
    3 * timeoutMs,
  );
