/** Takes back single revisions. Unless it is partial, an undo writes nothing if it can take back only a part. */
import { type Bytes, compareBytes, keyAsMapKey, successorOf } from "../../lib/bytes.ts";
import type { KVClient } from "../kv-client.ts";
import { KVError } from "../kv-error.ts";
import { presentRevisionOf } from "../reads/present-revision.ts";
import {
  type ApplyOptions,
  applySteps,
  changesIn,
  emptySummary,
  keyOverheadBytes,
  note,
  previewSteps,
  type RollbackClient,
  type RollbackPlan,
  type RollbackStep,
  type RollbackSummary,
  readKeysMax,
  stepFor,
} from "./rollback.ts";

type UndoClient = RollbackClient & Pick<KVClient, "changes">;

export interface UndoRequest extends Pick<RollbackPlan, "range" | "signal"> {
  readonly revisions: readonly number[];
  /** Whether the other keys are taken back although some have changed since, or must be skipped. */
  readonly isPartial: boolean;
  /** The revision of an earlier preview. Default: the present one. */
  readonly revision?: number | undefined;
  /** Is told about how much memory the plan takes, and may throw. */
  readonly onGrowth?: (bytes: number) => void;
}

interface UndoneKey {
  readonly key: Bytes;
  /** The revision to which the key is reverted: the one before its first undone change. */
  to: number;
  /** Whether the key was also changed after `to` by a revision that is not being undone. */
  isChanged: boolean;
  /** The undone revisions that have changed the key. */
  readonly revisions: number[];
}

export interface UndoPlan extends Pick<RollbackPlan, "revision" | "signal"> {
  readonly isPartial: boolean;
  /** In ascending order. */
  readonly revisions: readonly number[];
  /** By `to`, and then by key. */
  readonly keys: readonly UndoneKey[];
}

export async function planUndo(client: UndoClient, request: UndoRequest): Promise<UndoPlan> {
  const revisions = [...new Set(request.revisions)].sort((a, b) => a - b);
  const call = request.signal && { signal: request.signal };
  const range = { ...request.range, ...call };
  const revision = request.revision ?? (await presentRevisionOf(client, range));
  if (revisions.at(-1)! > revision) {
    const problem = `it does not exist yet; the present one is ${revision}`;
    throw new KVError("refused", "ErrFutureRevision", `Cannot undo revision ${revisions.at(-1)}: ${problem}`);
  }
  const byName = new Map<string, UndoneKey>();
  let bytes = 0;
  for (const undone of revisions)
    for await (const { keys } of client.changes({ ...range, revision: undone, since: undone - 1 }))
      for (const { key } of keys) {
        if (byName.get(keyAsMapKey(key))?.revisions.push(undone)) continue;
        byName.set(keyAsMapKey(key), { key, to: undone - 1, isChanged: false, revisions: [undone] });
        bytes += 2 * key.length + keyOverheadBytes;
        request.onGrowth?.(bytes);
      }
  const keys = [...byName.values()].sort((a, b) => compareBytes(a.key, b.key));
  const since = Math.max(1, revisions[0]! - 1);
  if (keys.length > 0) {
    // Find later changes in the history. Comparing records would miss a key that was put and then deleted again.
    const own = new Set(revisions);
    for await (const later of client.changes({ ...call, ...rangeAround(keys), revision, since }))
      for (const { key } of own.has(later.revision) ? [] : later.keys) {
        const found = byName.get(keyAsMapKey(key));
        if (found !== undefined && later.revision > found.to) found.isChanged = true;
      }
  }
  // Fail if `since` is compacted, because `changes` silently omits compacted revisions.
  await presentRevisionOf(client, { ...range, revision: since });
  return {
    revisions,
    revision,
    isPartial: request.isPartial,
    keys: keys.sort((a, b) => a.to - b.to),
    ...call,
  };
}

export async function* undoSteps(
  client: UndoClient,
  { keys, revision, isPartial, signal }: UndoPlan,
  nowMs: number,
): AsyncGenerator<RollbackStep> {
  for (let at = 0; at < keys.length;) {
    const { to } = keys[at]!;
    const some = keys.slice(at, at + readKeysMax).filter((each) => each.to === to);
    at += some.length;
    const read = (revision: number) =>
      client.getMany(
        some.map(({ key }) => key),
        { revision, ...(signal && { signal }) },
      );
    const [olds, news] = await Promise.all([read(to), read(revision)]);
    for (const [place, { key, isChanged }] of some.entries()) {
      const step = stepFor(olds[place], news[place], nowMs);
      // The key would have expired by now anyway.
      const isAsBefore =
        step?.action === "skip" && news[place] === undefined && step.old?.lease === undefined;
      if (step !== undefined && !isAsBefore) yield isChanged ? { ...step, action: "conflict" } : step;
      else if (!isPartial) yield keeping(key, news[place]);
    }
  }
}

function keeping(
  key: Bytes,
  present: { readonly modified: number; readonly value: Bytes } | undefined,
): RollbackStep {
  const bytes = 2 * key.length + (present?.value.length ?? 0);
  return { action: "keep", key, old: undefined, modified: present?.modified ?? 0, bytes };
}

/**
 * Returns what the undo would do. If a conflict prevents it, that has only the conflicts. A skipped key is also a conflict
 * if other keys of its revision would be taken back.
 */
export async function previewUndo(
  { isPartial, keys }: UndoPlan,
  steps: AsyncIterable<RollbackStep>,
): Promise<RollbackSummary> {
  if (isPartial) return previewSteps(steps);
  const [summary, halves] = [emptySummary(), emptySummary()];
  const [skipped, changedRevisions] = [[] as UndoneKey[], new Set<number>()];
  let at = 0;
  // Unless the plan is partial, each of its keys has one step.
  for await (const { action, key } of steps) {
    note(summary, action, key);
    const undone = keys[at++]!;
    if (action === "skip") skipped.push(undone);
    else if (action !== "keep") for (const revision of undone.revisions) changedRevisions.add(revision);
  }
  for (const { key, revisions } of skipped)
    if (revisions.some((revision) => changedRevisions.has(revision))) note(halves, "skip", key);
  halves.counts.conflict = halves.counts.skip;
  return conflictsIn(summary) ?? (halves.counts.skip > 0 ? halves : summary);
}

/**
 * Writes the steps of a plan. Unless the plan is partial, its preview must have had no conflict, and the result has either
 * only changes or only conflicts.
 */
export async function applyUndo(
  client: UndoClient,
  plan: UndoPlan,
  steps: AsyncIterable<RollbackStep>,
  onRevision?: ApplyOptions["onRevision"],
): Promise<RollbackSummary> {
  const options = { again: "undo again", onRevision };
  if (plan.isPartial) return applySteps(client, steps, options);
  // A large undo takes several transactions, and each of them checks only its own keys.
  const late = conflictsIn(await changedAfterPreview(client, plan));
  if (late !== undefined) return late;
  const summary = await applySteps(client, steps, { ...options, stopsAtConflict: true });
  const [conflicts, done] = [conflictsIn(summary), changesIn(summary)];
  if (conflicts === undefined || done === 0) return conflicts ?? summary;
  throw new KVError(
    "unknown",
    "Conflict",
    `Cannot finish the undo: it takes several transactions, and a key has changed between two of them; ${done} keys are ` +
      "done, and a partial undo does the rest",
  );
}

function conflictsIn({ counts: { conflict }, samples }: RollbackSummary): RollbackSummary | undefined {
  if (conflict === 0) return undefined;
  return {
    counts: { ...emptySummary().counts, conflict },
    samples: samples.filter(({ action }) => action === "conflict"),
  };
}

async function changedAfterPreview(
  client: UndoClient,
  { keys, revision, signal }: UndoPlan,
): Promise<RollbackSummary> {
  const summary = emptySummary();
  const unchanged = new Set(keys.map(({ key }) => keyAsMapKey(key)));
  for await (const later of client.changes({
    ...rangeAround(keys),
    since: revision,
    ...(signal && { signal }),
  }))
    for (const { key } of later.keys) if (unchanged.delete(keyAsMapKey(key))) note(summary, "conflict", key);
  return summary;
}

/** Returns the smallest range that has all of the keys. There must be at least one. */
function rangeAround(keys: readonly UndoneKey[]): { start: Bytes; end: Bytes } {
  let [first, last] = [keys[0]!.key, keys[0]!.key];
  for (const { key } of keys) {
    if (compareBytes(key, first) < 0) first = key;
    if (compareBytes(key, last) > 0) last = key;
  }
  return { start: first, end: successorOf(last) };
}
