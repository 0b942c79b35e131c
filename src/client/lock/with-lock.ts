import { fromUtf8 } from "../../lib/bytes.ts";
import {
  abandonable,
  type CallContext,
  type CallOptions,
  timeoutOf,
  type WriteOptions,
} from "../call-options.ts";
import { hasCode, ignoreKVError, KVError } from "../kv-error.ts";
import type { OwnLeases } from "../lease/own-leases.ts";
import type { Lock } from "./lock.ts";

/** Runs `work`, and then releases the lock. Even an abandoned call waits for `work`, which needs the lock. */
export async function runWithLock<Result>(
  context: CallContext,
  leases: OwnLeases,
  lock: Lock,
  work: (lock: Lock) => Result | PromiseLike<Result>,
  options: CallOptions,
): Promise<Result> {
  let result: Result;
  let loss: string | undefined;
  try {
    result = await work(lock);
  } finally {
    const { aborted, reason } = lock.signal;
    if (aborted && !hasCode(reason, "Released")) loss = (reason as KVError).message;
    // Only the servers know whether somebody has just deleted the lock's key.
    const condition: WriteOptions = aborted ? {} : { whileHeld: lock };
    const released = lock.release(condition).catch((error: unknown) => {
      if (!hasCode(error, "LockLost")) throw error;
      loss = "its key was deleted, or its lease was revoked";
      return lock.release();
    });
    // A release that fails is harmless, because the lock expires.
    const rest = { ...options, timeoutMs: timeoutOf(options, context.timeoutMs) };
    await Promise.all([
      leases.awaitBriefly(released),
      abandonable(context.scope, "release the lock", released, rest, "the time was up").catch(ignoreKVError),
    ]);
  }
  if (loss === undefined) return result;
  const text = `The lock ${JSON.stringify(fromUtf8(lock.key))} was lost while its function ran`;
  throw new KVError("unknown", "LockLost", `${text}, so another holder may have run, too: ${loss}`);
}
