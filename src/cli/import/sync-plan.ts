/** Compares a prefix with the keys that it shall have, and makes it equal in one transaction. */
import { hasCode, KVError } from "../../client/kv-error.ts";
import type { ScannedRecord } from "../../client/reads/scanned-record.ts";
import { type Comparison, compare } from "../../client/writes/comparisons.ts";
import { operations } from "../../client/writes/operations.ts";
import { formatSize } from "../../config/units.ts";
import { type Bytes, compareBytes, concatBytes, equalBytes, fromUtf8, keyAsMapKey } from "../../lib/bytes.ts";
import { changedBytesMax, readBytesMax, visitedKeysMax } from "../../wire/state-limits.ts";
import type { Client } from "../context.ts";
import type { Exclusion } from "./exclusion.ts";
import type { ImportedPut } from "./reading.ts";

/** What happens to a key that differs. `skip` is for a key of the source that has a lease in the cluster. */
export interface SyncStep {
  readonly action: "add" | "change" | "delete" | "skip";
  readonly key: Bytes;
  readonly put?: ImportedPut;
}

export interface SyncPlan {
  /** The revision that was compared. */
  readonly revision: number;
  /** In the order of the keys. */
  readonly steps: readonly SyncStep[];
  readonly unchanged: number;
  /** True while the prefix is as it was compared. */
  readonly conditions: readonly Comparison[];
}

type Present = Pick<ScannedRecord, "key" | "modified"> & {
  readonly hasLease: boolean;
  readonly isKept: boolean;
};

/** Reads a whole source, and puts the prefix before its keys. With --repeated last, the last value of a key wins. */
export async function wantedKeys(
  puts: AsyncIterable<ImportedPut> | Iterable<ImportedPut>,
  prefix: Bytes,
): Promise<ImportedPut[]> {
  const wanted = new Map<string, ImportedPut>();
  let bytes = 0;
  for await (const put of puts) {
    wanted.set(keyAsMapKey(put.key), { ...put, key: concatBytes([prefix, put.key]) });
    bytes += put.key.length + put.value.length;
    checkCount(wanted.size);
    if (bytes > readBytesMax) throw tooLarge(`the source has more than ${formatSize(readBytesMax)}`);
  }
  return [...wanted.values()];
}

export async function planSync(
  client: Client,
  prefix: Bytes,
  wanted: readonly ImportedPut[],
  isExcluded: Exclusion,
): Promise<SyncPlan> {
  const missing = new Map(wanted.map((put) => [keyAsMapKey(put.key), put]));
  const steps: SyncStep[] = [];
  const present: Present[] = [];
  let unchanged = 0;
  const scan = client.scan({ prefix });
  for await (const record of scan) {
    const { key, modified } = record;
    const hasLease = record.lease !== undefined;
    const put = missing.get(keyAsMapKey(key));
    const isKept = put === undefined && isExcluded(fromUtf8(key.subarray(prefix.length)));
    checkCount(present.push({ key, modified, hasLease, isKept }));
    if (isKept) continue;
    missing.delete(keyAsMapKey(key));
    if (hasLease) {
      if (put !== undefined) steps.push({ action: "skip", key });
    } else if (put === undefined) steps.push({ action: "delete", key });
    else if (isEqual(record, put)) unchanged++;
    else steps.push({ action: "change", key, put });
  }
  for (const put of missing.values()) steps.push({ action: "add", key: put.key, put });
  checkCount(present.length + steps.length);
  if (steps.reduce((sum, { key, put }) => sum + key.length + (put?.value.length ?? 0), 0) > changedBytesMax)
    throw tooLarge(`the changes have more than ${formatSize(changedBytesMax)}`);
  steps.sort((a, b) => compareBytes(a.key, b.key));
  return { revision: scan.revision!, steps, unchanged, conditions: conditionsOf(prefix, present) };
}

/** Returns the revision at which the prefix is equal to the source, or undefined if it has changed since the plan. */
export async function applySync(client: Client, plan: SyncPlan): Promise<number | undefined> {
  const writes = plan.steps
    .filter(({ action }) => action !== "skip")
    .map(({ key, put }) =>
      put === undefined
        ? operations.delete(key)
        : operations.put(key, put.value, { expires: put.expires, ttlMs: put.ttlMs }),
    );
  if (writes.length === 0) return plan.revision;
  try {
    const { isTrue, revision } = await client
      .transaction()
      .if(...plan.conditions)
      .then(...writes);
    return isTrue ? revision : undefined;
  } catch (error) {
    if (!(error instanceof KVError)) throw error;
    // The reply was lost, and the retry got `ErrResultGone`. That error still says whether the conditions were true.
    if (error.isTrue !== undefined) return error.isTrue ? error.revision : undefined;
    throw hasCode(error, "ErrTooMuch") || hasCode(error, "ErrTooLarge") ? tooLarge(error.message) : error;
  }
}

/** A time to live that is running already is not started again, or each sync would write the key. */
function isEqual({ value, expires }: ScannedRecord, put: ImportedPut): boolean {
  return (
    equalBytes(value, put.value) &&
    (put.ttlMs === undefined ? expires === put.expires : expires !== undefined)
  );
}

/**
 * Each condition covers one key and the gap up to the next. So it fails when the key is changed or deleted, and when a key
 * is added. One condition on the whole prefix would miss a deletion. The owner of a lease may go on writing its key,
 * and anybody an excluded one.
 */
function conditionsOf(prefix: Bytes, present: readonly Present[]): Comparison[] {
  const before = (next: Present | undefined) => ({ prefix, ...(next && { end: next.key }) });
  const ofKeys = present.map(({ key, modified, hasLease, isKept }, at) => {
    if (isKept)
      return compare.missing({ start: concatBytes([key, Uint8Array.of(0)]), ...before(present[at + 1]) });
    const range = { start: key, ...before(present[at + 1]) };
    return hasLease ? compare.leaseOf(range).isNot(0) : compare.modifiedOf(range).is(modified);
  });
  return [compare.missing(before(present[0])), ...ofKeys];
}

function checkCount(count: number): void {
  if (count > visitedKeysMax)
    throw tooLarge(`the present keys and the changes are more than ${visitedKeysMax} together`);
}

function tooLarge(problem: string): KVError {
  const ways = "sync longer prefixes one by one, or import a file without --sync";
  return new KVError(
    "refused",
    "ErrTooLarge",
    `Cannot sync in one transaction, and nothing was changed: ${problem}; ${ways}`,
  );
}
