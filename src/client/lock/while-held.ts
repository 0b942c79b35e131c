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
 * A `whileHeld` write runs these operations if the lock is lost. They fail on purpose: granting one lease twice gives the
 * status `ErrLeaseExists`. A retried write may receive only the status. So with an empty `else` branch, the client could see
 * OK and think that the write was applied.
 */
const failure = [grant, grant];

/**
 * Wraps `send` to support the option `whileHeld`. The servers check the lock atomically with the write, so the check is
 * safe even if this process is suspended or its clock is wrong.
 */
export function withLockCondition(send: SendChange): SendChange {
  const sendWhileHeld: SendChange = async (name, change, read, options) => {
    assert(change.type === "transaction", "only a transaction has the condition of a lock");
    const guarded = changeOf(ifHeld(options.whileHeld!, change.transaction), change.ignoresResults);
    const readInner = (payload: ByteReader, head: AnswerHead) => {
      // An outer transaction checks the lock, and contains the caller's transaction. Skip two bytes to reach the caller's
      // result: the outer transaction's `isTrue`, and the inner transaction's status.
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

/**
 * Wraps `transaction` so that it runs only while `lock` is held. The lock is held as long as its key exists. So the wrapper
 * checks that this key's `created` revision still equals `lock.fence`.
 */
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
