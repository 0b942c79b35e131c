import { ttlMsMin } from "../../kv/state-limits.ts";
import type { Transaction } from "../../kv/transaction/transaction.ts";
import { assert } from "../../lib/assert.ts";
import type { ByteReader } from "../../lib/codec.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import type { HeldLock } from "../call-options.ts";
import { changeOf, type SendChange } from "../change.ts";
import { transactionOf } from "../compound-writes.ts";
import { shown } from "../given-options.ts";
import { keyOf } from "../given-range.ts";
import { hasCode, KVError } from "../kv-error.ts";

const grant = { type: "grant", lease: "ffffffffffffffff", ttlMs: ttlMsMin } as const;
/**
 * These operations always fail, with a status that no write of keys has: ErrLeaseExists. A lost lock must be a status,
 * because the servers may have dropped everything else of the result when the client repeats the write.
 */
const failure = [grant, grant];

/**
 * Returns a function that sends transactions like `send`, and obeys the option `whileHeld`. The servers decide whether
 * the lock is held, in the same step as the write. So the clock of this process and its pauses do not matter.
 */
export function withLockCondition(send: SendChange): SendChange {
  const sendWhileHeld: SendChange = async (name, change, read, options) => {
    assert(change.type === "transaction", "only a transaction has the condition of a lock");
    const guarded = changeOf(ifHeld(options.whileHeld!, change.transaction), change.ignoresResults);
    const readInner = (payload: ByteReader, head: AnswerHead) => {
      // `isTrue` and the status of the inner transaction stand before its result.
      payload.pass(2);
      return read(payload, head);
    };
    try {
      return await send(name, guarded, readInner, options);
    } catch (error) {
      if (!hasCode(error, "ErrLeaseExists")) throw error;
    }
    const why = `the lock with the fencing token ${options.whileHeld!.fence} is not held any more`;
    throw new KVError("refused", "LockLost", `Cannot ${name}, and nothing was changed: ${why}`);
  };
  return (name, change, read, options) =>
    (options.whileHeld === undefined ? send : sendWhileHeld)(name, change, read, options);
}

/** The first key of a queue stays the first one until it is deleted. So a holder whose key exists still has the lock. */
function ifHeld(lock: HeldLock, transaction: Transaction): Transaction {
  if (!Number.isSafeInteger(lock?.fence) || lock.fence < 1)
    throw new TypeError(
      `Cannot use ${shown(lock)} as whileHeld: wanted the result of await client.lock(name)`,
    );
  const isHeld = {
    subject: "created",
    relation: "equal",
    keys: keyOf(lock.key),
    operand: lock.fence,
  } as const;
  return { ...transactionOf([isHeld], [{ type: "transaction", transaction }]), ifFalse: failure };
}
