/** Runs a shape on three members of etcd, and on three of `kvraft etcd` with the same flags for each client, in turns. */
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { background, goProgram } from "../../e2e/outside/programs.ts";
import { binary } from "../../support/processes/binary.ts";
import { temporaryDirectory, track } from "../../support/processes/processes.ts";
import { startEtcdCluster } from "../etcd/cluster.ts";
import { median } from "../store/report.ts";
import { withSpread } from "../support/markdown.ts";
import { namesOption, numberOption } from "../support/options.ts";
import { awaitIdle, totalCpuMs, totalMegabytes } from "../support/processes.ts";
import { aging, shapes } from "./shapes.ts";
import { runByLibrary } from "./steps.ts";

export const shapeColumns = [
  "",
  "CPU s",
  "wall s",
  "etcd's CPU / this",
  "etcd's wall time / this",
  "memory MB",
];

/** Returns what the steps have printed. */
export async function runByGo(urls, steps) {
  const command = [await goProgram("steps"), urls.join(), JSON.stringify(steps)];
  const child = track(Bun.spawn(command, { env: process.env, stderr: "pipe", timeout: 900_000 }));
  const [output, errors] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  if ((await child.exited) !== 0) throw new Error(errors.trim().split("\n").at(-1));
  return output;
}

function startNeighbours() {
  const paths = [[join(temporaryDirectory(), "busy")], ...Array(availableParallelism()).fill([])];
  return paths.map((path) => background([process.execPath, join(import.meta.dir, "neighbour.ts"), ...path]));
}

async function measure({ urls, pids, run }, shape) {
  await runByGo(urls, shape.before ?? []);
  await awaitIdle(pids, 300, 120_000);
  const neighbours = process.env.BUSY === "1" ? startNeighbours() : [];
  const [cpuMs, beganMs] = [totalCpuMs(pids), performance.now()];
  const endedMs = await run(urls, shape.run)
    .then(() => performance.now())
    .finally(() => Promise.all(neighbours.map(({ kill }) => kill())));
  const megabytes = totalMegabytes(pids);
  await awaitIdle(pids, 300, 120_000);
  return { cpu: (totalCpuMs(pids) - cpuMs) / 1000, wall: (endedMs - beganMs) / 1000, megabytes };
}

/** Returns a row for each side. A failed request is a result too, and ends only its side. */
export async function compareShape(name) {
  const shape = shapes[name](numberOption("SIZE", 1));
  const sides = [{ title: "etcd", run: runByGo }];
  for (const other of [undefined, ...(process.env.OTHERS?.split(",") ?? [])])
    for (const way of namesOption("THROUGH", ["port", "library"]))
      sides.push({
        title: `${other ?? "kvraft"}, ${way}`,
        command: [other ?? binary, "etcd"],
        run: way === "port" ? runByGo : runByLibrary,
      });
  const eachSide = async (work) => {
    for (const side of sides)
      side.failure ??= await work(side).then(
        () => undefined,
        ({ message }) => message,
      );
  };
  await eachSide(async (side) => {
    Object.assign(side, { results: [] }, await startEtcdCluster(3, side.command, shape.roundTripMs));
    await runByGo(side.urls, [...(process.env.AGED === "1" ? aging : []), ...(shape.once ?? [])]);
  });
  for (let round = numberOption("ROUNDS", 3); round > 0; round--)
    await eachSide(async (side) => side.results.push(await measure(side, shape)));
  return sides.map(({ title, results, failure }) => {
    if (failure !== undefined) return [`${name}: ${title}`, NaN, NaN, `failed: ${failure}`, NaN, NaN];
    const own = (figure) => median(results.map((result) => result[figure]));
    const ratio = (figure) =>
      withSpread(results.map((result, at) => sides[0].results[at]?.[figure] / result[figure]));
    return [`${name}: ${title}`, own("cpu"), own("wall"), ratio("cpu"), ratio("wall"), own("megabytes")];
  });
}
