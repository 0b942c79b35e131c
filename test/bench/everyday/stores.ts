/** The clusters and clients of the benchmarks of everyday load. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { background } from "../../e2e/outside/programs.ts";
import { cleanEnvironment } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { temporaryDirectory, track } from "../../support/processes/processes.ts";

/**
 * Starts a client's process. `run` runs a workload there, and returns the number of calls. The runtime matters:
 * etcd needs much more CPU time for the same gets if its client runs on Bun.
 */
export function startClient(kind, endpoints) {
  const command = [process.env["RUNTIME"] ?? "node", join(import.meta.dir, "client.mjs"), kind, endpoints];
  const { ask, pid } = startAnswering(kind, command);
  return { run: async (name) => Number(await ask(name)), clientPid: pid };
}

/** Starts a client's process that answers each line of its input with one line. */
export function startAnswering(kind, command) {
  const child = track(Bun.spawn(command, { stdin: "pipe", stdout: "pipe", stderr: "inherit" }));
  const lines = createInterface({ input: Readable.fromWeb(child.stdout) })[Symbol.asyncIterator]();
  const ask = async (line) => {
    child.stdin.write(`${line}\n`);
    await child.stdin.flush();
    const { done, value } = await lines.next();
    if (done) throw new Error(`The client of ${kind} has failed`);
    return value;
  };
  return { ask, pid: child.pid };
}

export function outputOf(command, variables) {
  const { success, stdout, stderr } = Bun.spawnSync(command, {
    env: cleanEnvironment(variables),
    timeout: 20_000,
  });
  if (!success) throw new Error(`${command.join(" ")} has failed: ${stderr}`);
  return String(stdout);
}

/** Starts three members. The clients of a secure cluster have a URL, and `file` is the configuration for an administrator. */
export function startKvraft(name, program, isSecure = false) {
  const [cwd, servers] = [temporaryDirectory(), freePorts(3).map((port) => `127.0.0.1:${port}`)];
  const secure = isSecure && { secure: true, clusterKey: join(cwd, "cluster.key") };
  if (isSecure) outputOf([program, "cert", "key", "--dir", cwd]);
  const pids = servers.map((_, me) => {
    writeFileSync(join(cwd, `${me}.yml`), JSON.stringify({ me, servers, ...secure }));
    return background([program, "server", `${me}.yml`], { cwd }).child.pid;
  });
  const file = join(cwd, "0.yml");
  const administer = (...words) => outputOf([program, "-c", file, "--timeout", "15s", ...words]).trim();
  const url = isSecure && administer("user", "add", "app", "--url");
  if (isSecure) administer("user", "grant", "app", "admin");
  const variables = isSecure ? { KVRAFT_URL: url } : { KVRAFT_ENDPOINTS: `${servers}` };
  return { name, pids, program, variables, file, ...startClient("kvraft", url || `${servers}`) };
}
