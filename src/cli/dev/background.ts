/** `dev --detach` and `dev --stop`. */
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { BunDisk } from "../../env/disk/bun-disk.ts";
import { runtimeArguments } from "../../env/own-program.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import type { Context } from "../context.ts";
import { exitStatus } from "../exit-status.ts";

const detachedMark = "_KVRAFT_DEV_DETACHED";
const pollMs = 100;
const stopMsMax = 30_000;

/** Whether this is the process that `detach` has started. */
export function isDetached(): boolean {
  return process.env[detachedMark] === "1";
}

/**
 * Runs this command line again in a session of its own, and passes on its output until its first line on stdout, which says
 * that the cluster is healthy. The process inherits no stream, because a caller such as `$(...)` waits until they close.
 */
export async function detach(context: Context): Promise<number> {
  const child = Bun.spawn([process.execPath, ...runtimeArguments(), ...process.argv.slice(2)], {
    stdio: ["ignore", "pipe", "pipe"],
    env: { ...process.env, [detachedMark]: "1" },
    detached: true,
  });
  const release = context.onInterrupt((status) =>
    child.kill(status === exitStatus.interrupted ? "SIGINT" : "SIGTERM"),
  );
  const notes = child.stderr.getReader();
  const relayed = (async () => {
    for (let next = await notes.read(); !next.done; next = await notes.read())
      context.stderr.write(next.value);
  })();
  try {
    for await (const chunk of child.stdout) {
      context.stdout.write(chunk);
      if (!chunk.includes(0x0a)) continue;
      await notes.cancel();
      child.unref();
      return exitStatus.done;
    }
    await relayed;
    return await child.exited;
  } finally {
    release();
  }
}

/**
 * Writes the file whose removal stops this cluster, and calls `stop` when it is gone. A process id would be less exact: it
 * can name another process, after a crash or in another container. Returns a function that ends the watch.
 */
export function stopOnRequest(dataDir: string, stop: () => void): () => void {
  const path = stopPath(dataDir);
  changeFile(dataDir, () => {
    rmSync(path, { force: true });
    writeFileSync(path, "A kvraft dev that runs in this directory stops when this file is removed.\n", {
      flag: "wx",
    });
  });
  const timer = setInterval(() => {
    if (existsSync(path)) return;
    clearInterval(timer);
    stop();
  }, pollMs);
  return () => clearInterval(timer);
}

/** Stops the `dev` that uses the directory, and waits for the end of its servers. Returns false if none was running. */
export async function stopCluster(dataDir: string): Promise<boolean> {
  const untilMs = performance.now() + stopMsMax;
  for (let wasRunning = false; ; wasRunning = true) {
    if (!isLocked(dataDir)) return wasRunning;
    // The lock may be that of a single server, and not of `kvraft dev`. Only a server's data directory has `identity`.
    if (existsSync(`${dataDir}/identity`))
      throw cannotStop(dataDir, "this is the directory of one server; give the --data-dir of kvraft dev");
    if (performance.now() > untilMs)
      throw cannotStop(dataDir, `it still runs after ${stopMsMax / 1000}s; end its kvraft dev with kill`);
    // Removing this file tells `kvraft dev` to stop. Repeat that, because a cluster that is starting writes the file later.
    changeFile(dataDir, () => rmSync(stopPath(dataDir), { force: true }));
    await Bun.sleep(pollMs);
  }
}

export function isLocked(dataDir: string): boolean {
  const path = `${dataDir}/LOCK`;
  if (!existsSync(path)) return false;
  const lock = new BunDisk().lock(path);
  lock?.release();
  return lock === undefined;
}

function stopPath(dataDir: string): string {
  return `${dataDir}/remove-to-stop`;
}

function changeFile(dataDir: string, change: () => void): void {
  try {
    change();
  } catch (error) {
    const text = `Cannot change ${JSON.stringify(stopPath(dataDir))}: ${messageOf(error)}`;
    throw new KvraftError("IO_ERROR", text, { cause: error });
  }
}

function cannotStop(dataDir: string, why: string): KvraftError {
  return new KvraftError("LOCKED", `Cannot stop the cluster in ${JSON.stringify(dataDir)}: ${why}`);
}
