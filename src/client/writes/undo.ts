/** Takes back single revisions. It only finds the steps: rollback.ts shows and writes them. */
import { type Bytes, compareBytes, keyAsMapKey, successorOf } from "../../lib/bytes.ts";
import type { KVClient } from "../kv-client.ts";
import { KVError } from "../kv-error.ts";
import { presentRevisionOf } from "../reads/present-revision.ts";
import { type RollbackPlan, type RollbackStep, stepFor } from "./rollback.ts";

type UndoClient = Pick<KVClient, "scan" | "getMany" | "changes">;

export interface UndoRequest extends Pick<RollbackPlan, "range" | "signal"> {
  readonly revisions: readonly number[];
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
}

export interface UndoPlan extends Pick<RollbackPlan, "revision" | "signal"> {
  /** In ascending order. */
  readonly revisions: readonly number[];
  /** By `to`, and then by key. */
  readonly keys: readonly UndoneKey[];
}

/** An undo reads this many keys at a time, and holds two values of each in memory. */
const readKeysMax = 64;
const keyOverheadBytes = 200;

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
        if (byName.has(keyAsMapKey(key))) continue;
        byName.set(keyAsMapKey(key), { key, to: undone - 1, isChanged: false });
        bytes += 2 * key.length + keyOverheadBytes;
        request.onGrowth?.(bytes);
      }
  const keys = [...byName.values()].sort((a, b) => compareBytes(a.key, b.key));
  const since = Math.max(1, revisions[0]! - 1);
  if (keys.length > 0) {
    // Find later changes in the history. Comparing records would miss a key that was put and then deleted again.
    const [start, end, own] = [keys[0]!.key, successorOf(keys.at(-1)!.key), new Set(revisions)];
    for await (const later of client.changes({ ...call, start, end, revision, since }))
      for (const { key } of own.has(later.revision) ? [] : later.keys) {
        const found = byName.get(keyAsMapKey(key));
        if (found !== undefined && later.revision > found.to) found.isChanged = true;
      }
  }
  // Fail if `since` is compacted, because `changes` silently omits compacted revisions.
  await presentRevisionOf(client, { ...range, revision: since });
  return { revisions, revision, keys: keys.sort((a, b) => a.to - b.to), ...call };
}

export async function* undoSteps(
  client: UndoClient,
  { keys, revision, signal }: UndoPlan,
  nowMs: number,
): AsyncGenerator<RollbackStep> {
  for (let at = 0; at < keys.length; ) {
    const { to } = keys[at]!;
    const some = keys.slice(at, at + readKeysMax).filter((each) => each.to === to);
    at += some.length;
    const read = (revision: number) =>
      client.getMany(
        some.map(({ key }) => key),
        { revision, ...(signal && { signal }) },
      );
    const [olds, news] = await Promise.all([read(to), read(revision)]);
    for (const [place, { isChanged }] of some.entries()) {
      const step = stepFor(olds[place], news[place], nowMs);
      if (step !== undefined) yield isChanged ? { ...step, action: "conflict" } : step;
    }
  }
}
