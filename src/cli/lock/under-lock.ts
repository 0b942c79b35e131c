/** `lock` and `elect` share these steps: they acquire a lock, run a command while they hold it, and release it. */

import { once } from "node:events";
import { defaultLockTtlMs } from "../../client/client-limits.ts";
import type { Lock, LockOptions } from "../../client/kv-client.ts";
import { hasCode, KVError } from "../../client/kv-error.ts";
import { trustedShare } from "../../client/lease/lease-state.ts";
import { formatDuration } from "../../config/units.ts";
import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/error.ts";
import { usageError } from "../args.ts";
import type { Call, Client, Context, Flag, Syntax } from "../context.ts";
import { describeError, exitStatus, Interruption } from "../exit-status.ts";
import { parseTtl, waitMsOf } from "../kv/lifetime-flags.ts";
import { cannotStart } from "../output/cannot-start.ts";
import { tellError, tellProblem } from "../output/messages.ts";
import { decodeArgument, encodeText } from "../output/output.ts";
import { withClient } from "../with-client.ts";
import { ProcessGroup } from "./process-group.ts";

/** The maximum time, in ms, between the SIGTERM and the SIGKILL with which kvraft stops the command's processes. */
const graceMsMax = 5000;

export const lockFlags = [
  {
    name: "ttl",
    value: "DURATION",
    summary: `the next one waits this long for a holder that has died (default: ${formatDuration(defaultLockTtlMs)})`,
  },
  {
    name: "wait",
    value: "DURATION",
    summary: "give up after this time; 0: do not wait (default: without end)",
  },
] as const satisfies readonly Flag[];

export const lockStatuses = [
  "Exit status: that of the command, or one of these with a line on stderr:",
  "  1    another client still held the lock after --wait; the command did not run",
  "  3    the servers did not answer; the command did not run",
  "  5    the lock was lost while the command ran",
  "  126  the command cannot be started",
  "  127  the command was not found",
];

/** Returns the first argument: the name of a lock or an election. */
export function nameIn({ positionals, settings }: Call, syntax: Syntax): Bytes {
  if (positionals[0] === "") throw usageError(`${syntax.name} found an empty name`, syntax);
  return decodeArgument(positionals[0]!, settings.encoding, "name");
}

/** Takes a lock with `acquire`, runs `call.program` as a child process, and releases the lock. Returns the exit status. */
export function runUnderLock(
  context: Context,
  call: Call<"ttl" | "wait">,
  syntax: Syntax,
  acquire: (client: Client, options: LockOptions) => Promise<Lock>,
): Promise<number> {
  const { program = [] } = call;
  if (program.length === 0)
    throw usageError(`${syntax.name} needs -- and then the command that it runs`, syntax);
  const options = optionsIn(call, syntax);
  return withClient(context, call.settings, async (client) => {
    const lock = await awaitLock(context, (signal) => acquire(client, { ...options, signal }));
    if (lock === undefined) return exitStatus.negative;
    const { encoding } = call.settings;
    const KVRAFT_KEY = encoding === "bytes" ? fromUtf8(lock.key) : encodeText(lock.key, encoding);
    try {
      return await runProgram(context, program, lock, {
        KVRAFT_KEY,
        KVRAFT_FENCE: `${lock.fence}`,
        KVRAFT_LEASE: lock.lease.id,
      });
    } finally {
      await release(context, lock);
    }
  });
}

function optionsIn(call: Call<"ttl" | "wait">, syntax: Syntax): LockOptions {
  const ttl = call.flags.get("ttl");
  const ttlMs = typeof ttl === "string" ? parseTtl(ttl, syntax) : undefined;
  const waitMs = waitMsOf(call, syntax, "0 or a duration with its unit, like 5s");
  return waitMs === undefined ? { ttlMs } : { ttlMs, waitMs };
}

/** Waits for the lock. Returns undefined when --wait times out. Ctrl-C cancels the wait and throws an Interruption. */
async function awaitLock(
  context: Context,
  acquire: (signal: AbortSignal) => Promise<Lock>,
): Promise<Lock | undefined> {
  const stop = new AbortController();
  const forget = context.onInterrupt((status) => stop.abort(new Interruption(status)));
  try {
    return await acquire(stop.signal);
  } catch (error) {
    stop.signal.throwIfAborted();
    // Report `not-done` instead of `unknown`, because the user's program certainly did not run. The lock request may have
    // left a key in the lock's queue, but that key expires with its lease.
    if (error instanceof KVError && error.outcome === "unknown")
      throw new KVError("not-done", error.code, `${error.message}; the command did not run`);
    if (!hasCode(error, "Locked")) throw error;
    tellError(context, error);
    return undefined;
  } finally {
    forget();
  }
}

async function runProgram(
  context: Context,
  program: readonly string[],
  lock: Lock,
  variables: Record<string, string>,
): Promise<number> {
  const name = JSON.stringify(program[0]);
  let group: ProcessGroup;
  try {
    // At the interactive prompt, the child gets no stdin, because it could consume the user's next commands.
    group = new ProcessGroup(program, variables, context.prompt === undefined ? "inherit" : "ignore");
  } catch (error) {
    return cannotStart(context.stderr, program[0]!, error);
  }
  // At the interactive prompt, Ctrl-C arrives as a keystroke, not as SIGINT, so forward it to the child explicitly.
  const forget = context.prompt?.isForPeople ? context.onInterrupt(() => group.interrupt()) : undefined;
  try {
    const { signal } = lock;
    const lost = signal.aborted || once(signal, "abort");
    await Promise.race([group.exited, lost]);
    // A shell dies of a signal at once, while its children still work. They must not run beside the next holder.
    if (!signal.aborted && group.wasSignalled) await Promise.race([group.stop(graceMsMax), lost]);
    if (!lock.signal.aborted) return await group.exited;
    tellProblem(
      context,
      "LockLost",
      `kvraft: The lock was lost while ${name} ran. ${messageOf(signal.reason)}`,
    );
    // Stop the child process before the servers can give the lock to another client. Example: the lease expires 10 s after
    // its last renewal, and this client already treats the lock as lost after 9 s (`trustedShare`). So the child gets at
    // most 1 s to exit before it is killed.
    await group.stop(Math.min(lock.lease.ttlMs * (1 - trustedShare), graceMsMax));
    return exitStatus.unknown;
  } finally {
    forget?.();
    group.close();
  }
}

/** Releases the lock. A failure is only printed, so that kvraft still exits with the status of the user's program. */
async function release({ stderr }: Context, lock: Lock): Promise<void> {
  try {
    await lock.release();
  } catch (error) {
    stderr.write(
      `${describeError(error)}; the lock expires by itself after ${formatDuration(lock.lease.ttlMs)}\n`,
    );
  }
}
