/** Finds the keys that one user has changed, for a rollback of only that user's changes. */
import { type Bytes, toHex } from "../../lib/bytes.ts";
import { printableQuote } from "../../rpc/printable.ts";
import type { KVClient } from "../kv-client.ts";
import { KVError } from "../kv-error.ts";
import type { ChangesOptions } from "../reads/changes.ts";

/** `shared` means that somebody else has changed the key, too. */
export type AuthorShare = "alone" | "shared" | "none";

/** Reads the changes twice, so that only the author's keys are held. Rejects if the history has no change of the author. */
export async function authorSharesOf(
  client: Pick<KVClient, "changes">,
  author: string,
  changes: ChangesOptions,
): Promise<(key: Bytes) => AuthorShare> {
  const shares = new Map<string, AuthorShare>();
  for await (const { user, keys } of client.changes(changes))
    if (user === author) for (const { key } of keys) shares.set(toHex(key), "alone");
  if (shares.size === 0) await checkAuthor(client, author, changes);
  else
    for await (const { user, keys } of client.changes(changes))
      for (const { type, key } of user === author ? [] : keys)
        if (type !== "expired" && shares.has(toHex(key))) shares.set(toHex(key), "shared");
  return (key) => shares.get(toHex(key)) ?? "none";
}

/** A misspelt name would otherwise look like a user who has done no harm. */
async function checkAuthor(
  client: Pick<KVClient, "changes">,
  author: string,
  changes: ChangesOptions,
): Promise<void> {
  for await (const { user } of client.changes({ ...changes, since: 0, maxKeys: 0 }))
    if (user === author) return;
  const text = `Cannot roll back: the history of these keys has no change by ${JSON.stringify(author)}`;
  const advice = "kvraft history --long shows the authors, and a deleted user as id:N";
  throw new KVError("done", "ErrUsers", printableQuote(`${text}; ${advice}`));
}
