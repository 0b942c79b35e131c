import type { Bytes } from "../../lib/bytes.ts";
import type { CallOptions } from "../call-options.ts";
import { changeOf, type SendChange } from "../change.ts";
import { deleteOf, readRevision, transactionOf } from "../compound-writes.ts";
import { hasCode } from "../kv-error.ts";

/**
 * Revokes the lease of a lock, and deletes the key of its holder. The revocation alone is not enough: a plain put takes
 * the key out of the lease, and then the key would hold the lock for ever. A lock that has ended is no error.
 */
export async function release(
  send: SendChange,
  { key, fence }: { readonly key: Bytes; readonly fence: number },
  lease: string,
  options: CallOptions,
): Promise<void> {
  const isOwn = { subject: "created", relation: "equal", keys: key, operand: fence } as const;
  const revocation = { type: "revoke", lease } as const;
  const deletion = { type: "transaction", transaction: transactionOf([isOwn], [deleteOf(key)]) } as const;
  const run = (...operations: (typeof revocation | typeof deletion)[]) => {
    const transaction = { ...transactionOf([], operations), continuesAfterFailure: true };
    return send("release the lock", changeOf(transaction, true), readRevision, options);
  };
  try {
    await run(revocation, deletion);
  } catch (error) {
    // A lease with the maximum number of keys needs a transaction of its own.
    if (!hasCode(error, "ErrTooMuch")) throw error;
    await run(revocation);
    await run(deletion);
  }
}
