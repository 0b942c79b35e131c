import {
  type DatabaseOperation,
  type DatabaseVerdict,
  describeDatabaseOperation,
  isToldSo,
} from "./database-operation.ts";
import { isReadOnly, runTransaction } from "./transaction-model.ts";
import { Versions } from "./versions.ts";

/** The content after some operations in one order. */
interface Path {
  readonly versions: Versions;
  /** It is greater than that of `versions` after writes to other keys. */
  readonly revision: number;
  /** All changes as text. Equal texts mean equal contents at all revisions. */
  readonly text: string;
}

/**
 * Searches an order of all operations that explains all answers, in which operations that did not overlap keep their
 * order. So it decides exactly whether a history is strictly serializable. It needs no revisions, but it compares those
 * that were told. An unknown write takes effect at one moment after its start, or never.
 *
 * The time grows quickly with the number of operations at the same time. For long histories, use `checkVersionOrder`.
 */
export function searchOrder(history: readonly DatabaseOperation[]): DatabaseVerdict {
  const done = history.filter(({ outcome }) => outcome === "ok");
  const unknown = history.filter((each) => each.outcome === "unknown" && !isReadOnly(each.transaction));
  const operations = [...done, ...unknown];
  const explored = new Set<string>();
  let best: readonly number[] = [];

  /** Whether the operations without a place can follow this path. */
  const canEnd = (path: Path, placed: readonly number[]): boolean => {
    if (placed.length > best.length) best = placed;
    const left = [...operations.keys()].filter((at) => !placed.includes(at));
    const waiting = left.filter((at) => at < done.length);
    if (waiting.length === 0) return true;
    const state = `${left.join()}:${path.revision}:${path.text}`;
    if (explored.has(state)) return false;
    explored.add(state);
    const firstEnd = Math.min(...waiting.map((at) => operations[at]!.end));
    return left.some((at) => {
      if (operations[at]!.start > firstEnd) return false;
      const next = follow(path, operations[at]!);
      return next !== undefined && canEnd(next, [...placed, at]);
    });
  };

  if (canEnd({ versions: new Versions(), revision: 1, text: "" }, [])) return { ok: true };
  const rest = done.filter((_, at) => !best.includes(at));
  return {
    ok: false,
    explanation: [
      `The longest order has ${best.length} operations:`,
      ...best.map((at) => `  ${describeDatabaseOperation(operations[at]!)}`),
      "None of these can come next:",
      ...rest.map((operation) => `  ${describeDatabaseOperation(operation)}`),
    ],
  };
}

/** Returns the path with one more operation, or undefined if the operation was told something else. */
function follow(path: Path, operation: DatabaseOperation): Path | undefined {
  const { versions } = path;
  const { transaction, at, refusal, oldestRevision = 0 } = operation;
  const present = path.revision;
  if (at !== undefined) {
    if (refusal === "ErrFutureRevision") return at > present ? path : undefined;
    if (refusal === "ErrCompacted")
      return at < oldestRevision && oldestRevision <= present ? path : undefined;
    const ran = runTransaction(versions.at(at), at, transaction);
    return at <= present && isToldSo(operation, ran) ? path : undefined;
  }
  // A slow scan has read its first page now, and a later compaction has removed this revision.
  if (refusal === "ErrCompacted") return present < oldestRevision ? path : undefined;
  const revision = operation.revision ?? present + 1;
  const ran = runTransaction(versions.at(present), revision, transaction);
  if (!isToldSo(operation, ran)) return undefined;
  if (ran.changes.size === 0) {
    const after = operation.revision ?? present;
    return after >= present ? { ...path, revision: after } : undefined;
  }
  if (revision <= present) return undefined;
  return {
    versions: versions.with(revision, ran.changes),
    revision,
    text: `${path.text};${revision}${JSON.stringify([...ran.changes])}`,
  };
}
