/** Reads and changes one key. Each change names the version that the user has seen, so it never overwrites an unseen one. */

import { ApiError, hasStatus, hexKey, type Query, unreadable } from "../api.ts";
import type { Bytes } from "../byte-text.ts";
import { msUntil, readStatus } from "../cluster/clock.ts";
import { type Caller, DoubtfulRefusal, UnknownOutcome, write } from "../write.ts";
import { requestKeys } from "./local-copy.tsx";

export interface Version {
  readonly value: Bytes;
  readonly created: number;
  readonly modified: number;
  readonly count: number;
  readonly lease: string | undefined;
  readonly expires: string | undefined;
}

/** Returns null when the key does not exist. */
export async function getKey(key: string, revision?: number): Promise<Version | null> {
  try {
    const response = await requestKeys(`kv/${hexKey(key)}`, { encoding: "hex", revision });
    const header = (name: string) => response.headers.get(`Kvraft-${name}`) ?? undefined;
    return {
      value: new Uint8Array(await response.arrayBuffer().catch(unreadable)),
      created: Number(header("Created")),
      modified: Number(header("Modified")),
      count: Number(header("Count")),
      lease: header("Lease"),
      expires: header("Expires"),
    };
  } catch (error) {
    if (hasStatus(error, 404)) return null;
    throw error;
  }
}

/** Whether the key has this value, or with null does not exist. */
async function hasValue(key: string, value: Bytes | null): Promise<boolean> {
  const stored = (await getKey(key))?.value;
  return stored?.length === value?.length && (stored ?? []).every((byte, at) => byte === value![at]);
}

/** Returns the revision of the change. */
async function change(
  caller: Caller,
  method: string,
  key: string,
  seen: Version | null,
  body: Bytes | null,
  query: Query,
): Promise<number> {
  const headers = seen ? { "If-Match": `"${seen.modified}"` } : { "If-None-Match": "*" };
  try {
    const response = await write(caller, method, `kv/${hexKey(key)}`, {
      query: { encoding: "hex", ...query },
      headers,
      body,
    });
    return Number(response.headers.get("Kvraft-Revision"));
  } catch (error) {
    if (!hasStatus(error, 412) && !(method === "DELETE" && hasStatus(error, 404))) throw error;
    if (error instanceof DoubtfulRefusal && (await hasValue(key, body).catch(() => true)))
      throw new UnknownOutcome(
        new Error("The key has changed, and the browser may have sent the request twice."),
      );
    const found = seen ? `The key has changed since revision ${seen.modified}` : "The key exists already";
    throw new ApiError(412, `${found}. Nothing was written.`, (error as ApiError).code);
  }
}

/** Keeps the lease of the key. `ttl` is a duration, `keep`, or empty for none. */
export function putKey(
  caller: Caller,
  key: string,
  seen: Version | null,
  value: Bytes,
  ttl: string,
): Promise<number> {
  return change(caller, "PUT", key, seen, value, { ttl: ttl || undefined, lease: seen?.lease });
}

export const keptTtl = (seen: Version | null) => (seen?.expires ? "keep" : "");

export function deleteKey(caller: Caller, key: string, seen: Version): Promise<number> {
  return change(caller, "DELETE", key, seen, null, {});
}

async function restMsOf(expires: string): Promise<number> {
  // The browser's clock may have been set since the last status.
  await readStatus();
  const restMs = msUntil(expires);
  if (restMs === undefined) throw new Error("The cluster has no leader. Nothing was written.");
  if (restMs > 0) return restMs;
  throw new Error(
    "The key's TTL has expired. Restore a version from the history to keep the key without one.",
  );
}

/** Brings back a key from the history, with its lease and the rest of its time to live. */
export async function undoDeletion(caller: Caller, key: string, deletedAt: number): Promise<void> {
  const old = await getKey(key, deletedAt - 1);
  if (old === null) throw new Error("The history has no value from before the deletion.");
  const restMs = old.expires === undefined ? undefined : await restMsOf(old.expires);
  await change(caller, "PUT", key, null, old.value, { ttl: restMs && `${restMs}ms`, lease: old.lease });
}
