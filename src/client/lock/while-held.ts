import { assert } from "../../lib/assert.ts";
import type { ByteReader } from "../../lib/codec.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import { ttlMsMin } from "../../wire/state-limits.ts";
import type { Transaction } from "../../wire/transaction/transaction.ts";
import { shown } from "../arguments/given-options.ts";
import { keyOf } from "../arguments/given-range.ts";
import type { HeldLock } from "../call-options.ts";
import { hasCode, unchanged, withKey } from "../kv-error.ts";
import { changeOf, type SendChange, soleKeyOf } from "../writes/change.ts";
import { transactionOf } from "../writes/compound-writes.ts";

const grant = { type: "grant", lease: "ffffffffffffffff", ttlMs: ttlMsMin } as const;
/**
 * The `else` branch of a `whileHeld` write. It runs if the lock is lost, and fails on purpose: it grants the same lease
 * twice, which gives the status `ErrLeaseExists`.
 *
 * The status must show that the lock is lost, because after a retry the client may get only the status, without the rest of
 * the result. An empty branch would give the status OK, and the client would think that the write was applied.
 */
const failure = [grant, grant];

/**
 * Adds the option `whileHeld` to `send`: a write with this option is applied only if the given lock is still held. The
 * servers check the lock and write in one transaction. So this is safe even if this process pauses or its clock is wrong.
 */
export function withLockCondition(send: SendChange): SendChange {
  const sendWhileHeld: SendChange = async (name, change, read, options) => {
    assert(change.type === "transaction", "only a transaction has the condition of a lock");
    const guarded = {
      ...changeOf(ifHeld(options.whileHeld!, change.transaction), change.ignoresResults),
      isGuard: true,
      fallback: change.fallback && ifHeld(options.whileHeld!, change.fallback),
    };
    const readInner = (payload: ByteReader, head: AnswerHead) => {
      // The caller's transaction ran inside an outer transaction that checks the lock. So the result begins with two extra
      // bytes: the outcome of that check, and the status of the inner transaction. Skip them, because `read` does not expect
      // them.
      payload.pass(2);
      return read(payload, head);
    };
    try {
      return await send(name, guarded, readInner, options);
    } catch (error) {
      if (!hasCode(error, "ErrLeaseExists")) throw error;
    }
    const why = `the lock with the fencing token ${options.whileHeld!.fence} is not held any more`;
    throw withKey(unchanged("refused", "LockLost", name, why), soleKeyOf(change));
  };
  return (name, change, read, options) =>
    (options.whileHeld === undefined ? send : sendWhileHeld)(name, change, read, options);
}

/**
 * Wraps `transaction` so that it runs only while `lock` is held. A lock is held as long as its key exists, and `lock.fence`
 * is the revision that created this key. So the wrapper checks that the key's `created` is still `lock.fence`.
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
