/** Puts a range of keys back as it was. The command line and the HTTP API share this. */

import { parseDuration } from "../../config/units.ts";
import { type Bytes, compareBytes, equalBytes } from "../../lib/bytes.ts";
import type { KVClient } from "../kv-client.ts";
import { KVError, withoutPromise } from "../kv-error.ts";
import { presentRevisionOf } from "../reads/present-revision.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import { compare } from "./comparisons.ts";
import { operations } from "./operations.ts";

type RollbackClient = Pick<KVClient, "scan" | "getMany" | "transaction" | "revisionBefore">;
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

interface RollbackStep {
  readonly action: RollbackAction;
  readonly key: Bytes;
  readonly old: ScannedRecord | undefined;
  /** The last change of the key at the preview, or 0 if it did not exist. */
  readonly modified: number;
  /** What the step adds to a transaction. The present value counts, because a comparison may read it. */
  readonly bytes: number;
}

export interface RollbackSummary {
  /** A `conflict` is a key that changed after the preview. */
  readonly counts: Record<RollbackAction | "conflict", number>;
  /** The first keys of each kind. */
  readonly samples: { readonly action: RollbackAction | "conflict"; readonly key: Bytes }[];
}

const samplesMax = 20;
/** One transaction takes this many keys, or this many bytes, or a single larger key. */
const batchKeysMax = 4_000;
const batchBytesMax = 4 * 1024 * 1024;

/** Reads a revision, or a duration with a unit. */
export function parseRollbackTarget(text: string): RollbackTarget | undefined {
  if (/^[1-9]\d{0,15}$/.test(text))
    return Number.isSafeInteger(Number(text)) ? { revision: Number(text) } : undefined;
  const ageMs = text.length > 64 || /\d\s*$/.test(text) ? undefined : parseDuration(text);
  return ageMs !== undefined && ageMs > 0 ? { ageMs } : undefined;
}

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

/** Yields a step for each key that differs between the two revisions, in the order of the keys. */
async function* stepsOf(
  client: RollbackClient,
  plan: RollbackPlan,
  nowMs: number,
): AsyncGenerator<RollbackStep> {
  const { range, signal } = plan;
  const read = (revision: number) =>
    client.scan({ ...range, revision, ...(signal && { signal }) })[Symbol.asyncIterator]();
  const [olds, news] = [read(plan.to), read(plan.revision)];
  try {
    let [old, present] = [(await olds.next()).value, (await news.next()).value];
    while (old !== undefined || present !== undefined) {
      const order = old === undefined ? 1 : present === undefined ? -1 : compareBytes(old.key, present.key);
      const [before, after] = [order <= 0 ? old : undefined, order >= 0 ? present : undefined];
      const action = actionOf(before, after, nowMs);
      if (action !== undefined) {
        const { key } = (before ?? after)!;
        const bytes = 2 * key.length + Math.max(before?.value.length ?? 0, after?.value.length ?? 0);
        yield { action, key, old: before, modified: after?.modified ?? 0, bytes };
      }
      if (order <= 0) old = (await olds.next()).value;
      if (order >= 0) present = (await news.next()).value;
    }
  } finally {
    await Promise.all([olds.return?.(), news.return?.()]);
  }
}

function actionOf(
  old: ScannedRecord | undefined,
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
  // The servers tell the remaining time only while some key has a time to live.
  if (old.expires !== undefined && (old.remainingMs ?? old.expires - nowMs) <= 0) return "skip";
  return present === undefined ? "restore" : "revert";
}

export async function previewRollback(
  client: RollbackClient,
  plan: RollbackPlan,
  nowMs: number,
): Promise<RollbackSummary> {
  const summary = emptySummary();
  for await (const { action, key } of stepsOf(client, plan, nowMs)) note(summary, action, key);
  return summary;
}

/** Carries out the plan. If it fails after a change, the KVError has the outcome `unknown`. */
export async function applyRollback(
  client: RollbackClient,
  plan: RollbackPlan,
  nowMs: number,
): Promise<RollbackSummary> {
  const summary = emptySummary();
  let [batch, bytes] = [[] as RollbackStep[], 0];
  try {
    for await (const step of stepsOf(client, plan, nowMs)) {
      if (step.action === "skip") {
        note(summary, "skip", step.key);
        continue;
      }
      if (batch.length === batchKeysMax || bytes + step.bytes > batchBytesMax) {
        await applyBatch(client, batch, summary);
        [batch, bytes] = [[], 0];
      }
      batch.push(step);
      bytes += step.bytes;
    }
    await applyBatch(client, batch, summary);
    return summary;
  } catch (error) {
    const done = changesIn(summary);
    if (done === 0 || !(error instanceof KVError)) throw error;
    const advice = `${done} keys are done, roll back to revision ${plan.to} again for the rest`;
    throw new KVError("unknown", error.code, `${withoutPromise(error)}; ${advice}`);
  }
}

export function changesIn({ counts }: RollbackSummary): number {
  return counts.restore + counts.revert + counts.delete;
}

/** Writes the steps in one transaction. When keys have changed meanwhile, it tries again without them. */
async function applyBatch(
  client: RollbackClient,
  batch: readonly RollbackStep[],
  summary: RollbackSummary,
): Promise<void> {
  let steps = batch;
  while (steps.length > 0 && !(await tryToWrite(client, steps))) {
    const records = await client.getMany(steps.map(({ key }) => key));
    steps = steps.filter(({ key, modified }, at) => {
      const isUnchanged = (records[at]?.modified ?? 0) === modified;
      if (!isUnchanged) note(summary, "conflict", key);
      return isUnchanged;
    });
  }
  for (const { action, key } of steps) note(summary, action, key);
}

async function tryToWrite(client: RollbackClient, steps: readonly RollbackStep[]): Promise<boolean> {
  const conditions = steps.map(({ key, modified }) => compare.modifiedOf(key).is(modified));
  const writes = steps.map(({ key, old }) =>
    old === undefined ? operations.delete(key) : operations.put(key, old.value, { expires: old.expires }),
  );
  try {
    return (
      await client
        .transaction()
        .if(...conditions)
        .then(...writes)
    ).isTrue;
  } catch (error) {
    // The answer was lost, and the servers have kept only the branch.
    if (error instanceof KVError && error.code === "ErrResultGone" && error.isTrue !== undefined)
      return error.isTrue;
    throw error;
  }
}

function emptySummary(): RollbackSummary {
  return { counts: { restore: 0, revert: 0, delete: 0, skip: 0, conflict: 0 }, samples: [] };
}

function note(
  { counts, samples }: RollbackSummary,
  action: keyof RollbackSummary["counts"],
  key: Bytes,
): void {
  if (++counts[action] <= samplesMax) samples.push({ action, key });
}
