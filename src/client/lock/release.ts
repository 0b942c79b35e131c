import type { Bytes } from "../../lib/bytes.ts";
import type { WriteOptions } from "../call-options.ts";
import { hasCode } from "../kv-error.ts";
import { changeOf, type SendChange } from "../writes/change.ts";
import { deleteOf, readRevision, transactionOf } from "../writes/compound-writes.ts";

/**
 * Releases a lock: revokes its lease and deletes its key. Succeeds if the lock is already gone.
 *
 * Revoking the lease normally deletes the key too. The explicit delete is needed because a put may have detached the key
 * from the lease.
 */
export async function release(
  send: SendChange,
  { key, fence }: { readonly key: Bytes; readonly fence: number },
  lease: string,
  options: WriteOptions,
): Promise<void> {
  const isOwn = { subject: "created", relation: "equal", keys: key, operand: fence } as const;
  const revocation = { type: "revoke", lease } as const;
  const deletion = { type: "transaction", transaction: transactionOf([isOwn], [deleteOf(key)]) } as const;
  const run = (given: WriteOptions, ...operations: (typeof revocation | typeof deletion)[]) => {
    const transaction = { ...transactionOf([], operations), continuesAfterFailure: true };
    return send("release the lock", changeOf(transaction, true), readRevision, given);
  };
  try {
    await run(options, revocation, deletion);
  } catch (error) {
    // Revoking a lease with very many keys can use up the limits of one transaction (`ErrTooMuch`). In that case, use two
    // transactions: one revokes the lease, and one deletes the lock's key.
    if (!hasCode(error, "ErrTooMuch")) throw error;
    await run(options, revocation);
    // The revocation has usually ended the lock, which `whileHeld` may name.
    await run({ ...options, whileHeld: undefined }, deletion);
  }
}
