/** Puts a range of keys back as it was. The command line and the HTTP API share this. */

import { type Bytes, compareBytes, equalBytes } from "../../lib/bytes.ts";
import type { Lifetime } from "../../wire/key-record.ts";
import type { KVClient } from "../kv-client.ts";
import { KVError, withoutPromise } from "../kv-error.ts";
import { presentRevisionOf } from "../reads/present-revision.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import { compare } from "./comparisons.ts";
import { operations } from "./operations.ts";

export type RollbackClient = Pick<
  KVClient,
  "scan" | "getMany" | "transaction" | "revisionBefore" | "changes"
>;
type Range = { readonly start: Bytes; readonly end?: Bytes };

export type RollbackTarget = { readonly revision: number } | { readonly ageMs: number };

/** Both revisions are in the history, so a plan gives the same steps each time, and none need be kept in memory. */
export interface RollbackPlan {
  readonly range: Range;
  /** The revision whose keys come back. */
  readonly to: number;
  /** The revision of the preview. A key that has changed since then is not touched. */
  readonly revision: number;
  readonly signal?: AbortSignal;
}

/**
 * What happens to a key that differs:
 *
 * - `restore`: it was deleted, and comes back
 * - `revert`: it gets its old value and time to live
 * - `delete`: it is new, and goes
 * - `skip`: it stays as it is. It has or had a lease, so a program or a lock owns it. Or its old time to live is over.
 */
export type RollbackAction = "restore" | "revert" | "delete" | "skip";

/** What a rollback needs of an old record, which may come from a backup. */
export type OldRecord = Pick<ScannedRecord, "key" | "value" | "remainingMs"> & Lifetime;

export interface RollbackStep {
  /** With `keep`, the key needs no write, and the transaction only checks that it has not changed. */
  readonly action: RollbackAction | "conflict" | "keep";
  readonly key: Bytes;
  readonly old: OldRecord | undefined;
  /** The last change of the key at the preview, or 0 if it did not exist. */
  readonly modified: number;
  /** What the step adds to a transaction. The present value counts, because a comparison may read it. */
  readonly bytes: number;
  /** Steps of one group follow each other, and share a transaction if they fit. A conflict stops its whole group. */
  readonly group?: object | undefined;
}

export interface RollbackSummary {
  /** A `conflict` is a key that changed after the preview, or after a revision that is undone. */
  readonly counts: Record<RollbackAction | "conflict", number>;
  /** The first keys of each kind. */
  readonly samples: { readonly action: RollbackAction | "conflict"; readonly key: Bytes }[];
}

const samplesMax = 20;
/** One transaction takes this many keys, or this many bytes, or a single larger key. */
const batchKeysMax = 4_000;
const batchBytesMax = 4 * 1024 * 1024;
/** A plan that lists its keys reads this many at a time, and holds two values of each in memory. */
export const readKeysMax = 64;
/** The estimated memory of a key in such a plan, besides its bytes. */
export const keyOverheadBytes = 200;

export async function planRollback(
  client: RollbackClient,
  range: Range,
  target: RollbackTarget,
): Promise<RollbackPlan> {
  // This also brings the server up to date, which `revisionBefore` needs.
  const revision = await presentRevisionOf(client, range);
  const to =
    "revision" in target ? target.revision : Math.min(revision, await client.revisionBefore(target.ageMs));
  return { range, to, revision };
}

export function rollbackSteps(
  client: RollbackClient,
  { range, signal, to, revision }: RollbackPlan,
  nowMs: number,
): AsyncGenerator<RollbackStep> {
  const keys = { ...range, ...(signal && { signal }) };
  const read = (revision: number) => client.scan({ ...keys, revision });
  return stepsBetween(read(to), read(revision), nowMs);
}

/** Yields a step for each key that differs between two sorted lists, in the order of the keys. */
export async function* stepsBetween(
  oldRecords: AsyncIterable<OldRecord, undefined>,
  presentRecords: AsyncIterable<ScannedRecord, undefined>,
  nowMs: number,
): AsyncGenerator<RollbackStep> {
  const [olds, news] = [oldRecords[Symbol.asyncIterator](), presentRecords[Symbol.asyncIterator]()];
  try {
    let [old, present] = [(await olds.next()).value, (await news.next()).value];
    while (old !== undefined || present !== undefined) {
      const order = old === undefined ? 1 : present === undefined ? -1 : compareBytes(old.key, present.key);
      const step = stepFor(order <= 0 ? old : undefined, order >= 0 ? present : undefined, nowMs);
      if (step !== undefined) yield step;
      if (order <= 0) old = (await olds.next()).value;
      if (order >= 0) present = (await news.next()).value;
    }
  } finally {
    await Promise.all([olds.return?.(), news.return?.()]);
  }
}

/** Returns undefined if the key is as it was. */
export function stepFor(
  old: OldRecord | undefined,
  present: ScannedRecord | undefined,
  nowMs: number,
): RollbackStep | undefined {
  const key = (old ?? present)?.key;
  const action = key && actionOf(old, present, nowMs);
  if (key === undefined || action === undefined) return undefined;
  const bytes = 2 * key.length + Math.max(old?.value.length ?? 0, present?.value.length ?? 0);
  return { action, key, old, modified: present?.modified ?? 0, bytes };
}

function actionOf(
  old: OldRecord | undefined,
  present: ScannedRecord | undefined,
  nowMs: number,
): RollbackAction | undefined {
  if (
    old &&
    present &&
    equalBytes(old.value, present.value) &&
    old.expires === present.expires &&
    old.lease === present.lease
  )
    return undefined;
  if ((old?.lease ?? present?.lease) !== undefined) return "skip";
  if (old === undefined) return "delete";
  // Skip a key whose old TTL has run out. Without `remainingMs` from the servers, use the local clock.
  if (old.expires !== undefined && (old.remainingMs ?? old.expires - nowMs) <= 0) return "skip";
  return present === undefined ? "restore" : "revert";
}

export async function previewSteps(
  steps: AsyncIterable<RollbackStep>,
  listedMax?: number,
): Promise<RollbackSummary> {
  const summary = emptySummary();
  for await (const { action, key } of steps) note(summary, action, key, listedMax);
  return summary;
}

export interface ApplyOptions {
  /** The advice on how to do the rest after a failure. */
  readonly again: string;
  readonly onRevision?: ((revision: number) => void) | undefined;
  /** Whether a key that has changed after the preview prevents its transaction and all later ones. */
  readonly stopsAtConflict?: boolean;
}

/** If it fails after a change, the KVError has the outcome `unknown`. */
export async function applySteps(
  client: RollbackClient,
  steps: AsyncIterable<RollbackStep>,
  { again, onRevision, stopsAtConflict = false }: ApplyOptions,
): Promise<RollbackSummary> {
  const summary = emptySummary();
  const batch: RollbackStep[] = [];
  let bytes = 0;
  const failedGroups = new Set<RollbackStep["group"]>();
  const write = async (steps: readonly RollbackStep[]): Promise<void> => {
    const revision = await applyBatch(client, steps, summary, failedGroups, stopsAtConflict);
    if (revision !== undefined) onRevision?.(revision);
  };
  try {
    for await (const step of steps) {
      if (step.action === "skip" || step.action === "conflict") {
        note(summary, step.action, step.key);
        continue;
      }
      while (batch.length === batchKeysMax || (batch.length > 0 && bytes + step.bytes > batchBytesMax)) {
        const groupStart =
          step.group === undefined ? -1 : batch.findIndex(({ group }) => group === step.group);
        await write(batch.splice(0, groupStart > 0 ? groupStart : batch.length));
        if (stopsAtConflict && summary.counts.conflict > 0) return summary;
        bytes = batch.reduce((sum, each) => sum + each.bytes, 0);
      }
      batch.push(step);
      bytes += step.bytes;
    }
    await write(batch);
    return summary;
  } catch (error) {
    const done = changesIn(summary);
    if (done === 0 || !(error instanceof KVError)) throw error;
    const advice = `${done} keys are done, ${again} for the rest`;
    throw new KVError("unknown", error.code, `${withoutPromise(error)}; ${advice}`);
  }
}

export function changesIn({ counts }: RollbackSummary): number {
  return counts.restore + counts.revert + counts.delete;
}

/**
 * Writes the steps in one transaction, and returns its revision. Unless it `stopsAtConflict`, it tries again without keys
 * that have changed, and without their groups, which it adds to `failedGroups`.
 */
async function applyBatch(
  client: RollbackClient,
  batch: readonly RollbackStep[],
  summary: RollbackSummary,
  failedGroups: Set<RollbackStep["group"]>,
  stopsAtConflict: boolean,
): Promise<number | undefined> {
  const without = (steps: readonly RollbackStep[], changed: ReadonlySet<RollbackStep>): RollbackStep[] =>
    steps.filter((step) => {
      const isConflict = changed.has(step) || failedGroups.has(step.group);
      if (isConflict) note(summary, "conflict", step.key);
      return !isConflict;
    });
  for (let steps = without(batch, new Set()); steps.some(isWrite);) {
    const revision = await tryToWrite(client, steps);
    if (revision !== undefined) {
      for (const { action, key } of steps) note(summary, action, key);
      return revision;
    }
    const records = await client.getMany(steps.map(({ key }) => key));
    const changed = steps.filter(({ modified }, at) => (records[at]?.modified ?? 0) !== modified);
    for (const { group } of changed) if (group !== undefined) failedGroups.add(group);
    steps = without(steps, new Set(changed));
    if (stopsAtConflict && steps.length < batch.length) break;
  }
  return undefined;
}

function isWrite({ action }: RollbackStep): boolean {
  return action !== "keep";
}

async function tryToWrite(
  client: RollbackClient,
  steps: readonly RollbackStep[],
): Promise<number | undefined> {
  const conditions = steps.map(({ key, modified }) => compare.modifiedOf(key).is(modified));
  const writes = steps
    .filter(isWrite)
    .map(({ key, old }) =>
      old === undefined ? operations.delete(key) : operations.put(key, old.value, { expires: old.expires }),
    );
  try {
    const { isTrue, revision } = await client
      .transaction()
      .if(...conditions)
      .then(...writes);
    return isTrue ? revision : undefined;
  } catch (error) {
    // The reply was lost, and the retry got `ErrResultGone`. That error still says whether the conditions were true.
    if (error instanceof KVError && error.code === "ErrResultGone" && error.isTrue !== undefined)
      return error.isTrue ? error.revision : undefined;
    throw error;
  }
}

export function emptySummary(): RollbackSummary {
  return { counts: { restore: 0, revert: 0, delete: 0, skip: 0, conflict: 0 }, samples: [] };
}

export function note(
  { counts, samples }: RollbackSummary,
  action: RollbackStep["action"],
  key: Bytes,
  listedMax = samplesMax,
): void {
  if (action !== "keep" && ++counts[action] <= listedMax) samples.push({ action, key });
}
