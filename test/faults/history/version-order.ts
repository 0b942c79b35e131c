import {
  brief,
  type DatabaseOperation,
  type DatabaseVerdict,
  describeDatabaseOperation,
  isToldSo,
} from "./database-operation.ts";
import {
  isReadOnly,
  type ModelOperation,
  type ModelTransaction,
  runTransaction,
} from "./transaction-model.ts";
import { type Changes, Versions } from "./versions.ts";

/** An operation with its place in the order of all events: 2r - 1 for the write that made revision r, 2r for a read there. */
interface Placed {
  readonly operation: DatabaseOperation;
  readonly place: number;
}

/**
 * Checks whether a history is strictly serializable: one order of all operations explains all answers, and operations
 * that did not overlap keep their order. No search is needed, because each write was told its revision. So the order of
 * the writes is known, and a simple model tells what each operation had to see. The time grows with the length of the
 * history.
 *
 * Revisions without a write in the history belong to other writers, who must not change the keys of this history. An
 * unknown write took effect if a later answer has the record that it put. So unknown writes must put unique values.
 * Otherwise an unknown write counts as not done.
 *
 * Reads that were not told a revision are compared with all operations that were told one, but not with each other.
 *
 * `known` are the true versions of all keys, if the caller has them. Then other writers may change any key, unknown
 * writes need no unique values, and a write need not say its revision.
 */
export function checkVersionOrder(history: readonly DatabaseOperation[], known?: Versions): DatabaseVerdict {
  const versions = known ?? replay(history);
  const done = history.filter(({ outcome }) => outcome === "ok");
  const present = done.filter(({ at }) => at === undefined);
  const untold = present.find(
    ({ revision, transaction }) => revision === undefined && !isReadOnly(transaction),
  );
  if (untold !== undefined && known === undefined)
    return wrong(untold, ["A write that was done has to say its revision."]);
  const placed: Placed[] = [];
  for (const [revision, group] of Map.groupBy(present, (operation) => operation.revision)) {
    if (revision === undefined) continue;
    const maker = makerOf(group, revision, versions);
    for (const operation of group) {
      if (operation !== maker && !isReadAt(operation, revision, versions))
        return wrong(operation, whyNot(operation, revision, versions));
      placed.push({ operation, place: 2 * revision - (operation === maker ? 1 : 0) });
    }
  }
  return checkTime(placed) ?? checkUnplaced(done, new Windows(placed), versions) ?? { ok: true };
}

/** Returns the operation that made this revision. Another operation with the same revision has changed nothing. */
function makerOf(
  group: readonly DatabaseOperation[],
  revision: number,
  versions: Versions,
): DatabaseOperation | undefined {
  const makers = group.filter((operation) => canHaveMade(operation, revision, versions));
  if (makers.length < 2) return makers[0];
  return makers.find((operation) => !isReadAt(operation, revision, versions)) ?? firstToEnd(makers);
}

/** Whether the operation makes the changes of this revision, and finds what its client was told. */
function canHaveMade(operation: DatabaseOperation, revision: number, versions: Versions): boolean {
  const made = versions.changesAt(revision);
  if (made === undefined || isReadOnly(operation.transaction)) return false;
  const ran = runTransaction(versions.at(revision - 1), revision, operation.transaction);
  return isEqual(ran.changes, made) && isToldSo(operation, ran);
}

function firstToEnd(operations: readonly DatabaseOperation[]): DatabaseOperation {
  return operations.reduce((first, each) => (each.end < first.end ? each : first));
}

/** Whether the operation changes nothing at this revision, and finds what its client was told. */
function isReadAt(operation: DatabaseOperation, revision: number, versions: Versions): boolean {
  const ran = runTransaction(versions.at(revision), revision + 1, operation.transaction);
  return ran.changes.size === 0 && isToldSo(operation, ran);
}

/** Applies the writes in the order of their revisions. */
function replay(history: readonly DatabaseOperation[]): Versions {
  const seen = revisionsSeen(history);
  const writes: { readonly revision: number; readonly operation: DatabaseOperation }[] = [];
  for (const operation of history) {
    const { transaction, outcome, at } = operation;
    if (outcome === "failed" || at !== undefined || isReadOnly(transaction)) continue;
    const revision = outcome === "ok" ? operation.revision : seen(transaction);
    if (revision !== undefined) writes.push({ revision, operation });
  }
  const versions = new Versions(0);
  const groups = [...Map.groupBy(writes, ({ revision }) => revision)].sort(([a], [b]) => a - b);
  for (const [revision, group] of groups) {
    // Several operations can name one revision. At most one of them made it, and the others find nothing to change then.
    let made: Changes = new Map();
    for (const { operation } of group) {
      const ran = runTransaction(versions.at(revision - 1), revision, operation.transaction);
      if (ran.changes.size > made.size && isToldSo(operation, ran)) made = ran.changes;
    }
    if (made.size > 0) versions.commit(revision, made);
  }
  return versions;
}

/** Returns a function that finds the revision of a transaction by the records that it has put. */
function revisionsSeen(
  history: readonly DatabaseOperation[],
): (transaction: ModelTransaction) => number | undefined {
  const seen = new Map<string, number>();
  for (const { answer } of history)
    for (const { rows = [] } of answer?.results ?? [])
      for (const [key, record] of rows)
        if (record?.modified !== undefined) seen.set(JSON.stringify([key, record.value]), record.modified);
  const revisionOf = (operation: ModelOperation): number | undefined => {
    if (operation.type === "transaction") return find(operation.transaction);
    return operation.type === "put" ? seen.get(JSON.stringify([operation.key, operation.value])) : undefined;
  };
  const find = ({ ifTrue, ifFalse }: ModelTransaction) =>
    [...ifTrue, ...ifFalse].map(revisionOf).find((revision) => revision !== undefined);
  return find;
}

function isEqual(some: Changes, others: Changes): boolean {
  return (
    some.size === others.size &&
    [...some].every(([key, record]) => others.has(key) && others.get(key)?.value === record?.value)
  );
}

function whyNot(operation: DatabaseOperation, revision: number, versions: Versions): string[] {
  const describe = (at: number) => {
    const { status, answer, changes } = runTransaction(versions.at(at), revision, operation.transaction);
    return `${status} ${brief(answer)}${changes.size > 0 ? `, and it changes ${brief([...changes])}` : ""}`;
  };
  const made = versions.changesAt(revision);
  return [
    `As the write that made revision ${revision}, it finds ${describe(revision - 1)}`,
    `As an operation that changes nothing, it finds ${describe(revision)}`,
    `Revision ${revision} changed ${made === undefined ? "none of these keys" : brief([...made])}`,
  ];
}

/** Returns the first operation that ended before another one began, although its place is later. */
function checkTime(placed: readonly Placed[]): DatabaseVerdict | undefined {
  let latest: Placed | undefined;
  for (const group of groupsByPlace(placed)) {
    for (const { operation, place } of group)
      if (latest !== undefined && operation.end < latest.operation.start)
        return wrong(operation, [
          `It ended before this one began, which was told an earlier revision (${latest.place} before ${place}):`,
          describeDatabaseOperation(latest.operation),
        ]);
    for (const each of group)
      if (latest === undefined || each.operation.start > latest.operation.start) latest = each;
  }
  return undefined;
}

function groupsByPlace(placed: readonly Placed[]): Placed[][] {
  return [...Map.groupBy(placed, ({ place }) => place)].sort(([a], [b]) => a - b).map(([, group]) => group);
}

/** Tells which revisions the database can have had during an operation, by the operations before and after it. */
class Windows {
  readonly #ends: readonly number[];
  readonly #starts: readonly number[];
  /** The greatest place among the first operations to end, and the smallest one among the last operations to begin. */
  readonly #greatest: readonly number[];
  readonly #smallest: readonly number[];

  constructor(placed: readonly Placed[]) {
    const byEnd = placed.toSorted((a, b) => a.operation.end - b.operation.end);
    const byStart = placed.toSorted((a, b) => b.operation.start - a.operation.start);
    this.#ends = byEnd.map(({ operation }) => operation.end);
    this.#starts = byStart.map(({ operation }) => -operation.start);
    let [greatest, smallest] = [0, Infinity];
    this.#greatest = byEnd.map(({ place }) => (greatest = Math.max(greatest, place)));
    this.#smallest = byStart.map(({ place }) => (smallest = Math.min(smallest, place)));
  }

  /** Returns the first and the last possible place. The last one is Infinity if no operation began later. */
  of({ start, end }: DatabaseOperation): [first: number, last: number] {
    const first = this.#greatest[countBelow(this.#ends, start) - 1] ?? 0;
    return [first, this.#smallest[countBelow(this.#starts, -end) - 1] ?? Infinity];
  }
}

/** Returns how many of these numbers are below `limit`. The numbers are in ascending order. */
function countBelow(numbers: readonly number[], limit: number): number {
  let [from, to] = [0, numbers.length];
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (numbers[middle]! < limit) from = middle + 1;
    else to = middle;
  }
  return from;
}

/** Checks the operations that were not told a revision, and the reads at an earlier revision. */
function checkUnplaced(
  done: readonly DatabaseOperation[],
  windows: Windows,
  versions: Versions,
): DatabaseVerdict | undefined {
  for (const operation of done) {
    if (operation.at === undefined && operation.revision !== undefined) continue;
    const [first, last] = windows.of(operation);
    const problem =
      operation.at === undefined
        ? problemOfUntold(operation, first, last, versions)
        : problemOfEarlierRead(operation, operation.at, first, last, versions);
    if (problem === undefined) continue;
    const [from, to] = [Math.ceil(first / 2), Math.floor(last / 2)];
    return wrong(operation, [`The database had a revision from ${from} to ${to} then.`, ...problem]);
  }
  return undefined;
}

function problemOfUntold(
  operation: DatabaseOperation,
  first: number,
  last: number,
  versions: Versions,
): string[] | undefined {
  // A slow scan can lose the revision of its first page. That revision is not older than the start of the scan.
  if (operation.refusal === "ErrCompacted")
    return problemOfEarlierRead(operation, Math.ceil(first / 2), first, last, versions);
  // Nothing has changed after the last revision.
  const lastSeen = Math.min(last, Math.max(first, 2 * versions.revision));
  for (let place = first; place <= lastSeen;) {
    const isRead = place % 2 === 0;
    if ((isRead ? isReadAt : canHaveMade)(operation, Math.ceil(place / 2), versions)) return undefined;
    place = isRead ? 2 * versions.revisionAfter(place / 2) - 1 : place + 1;
  }
  return ["No revision gives this answer."];
}

function problemOfEarlierRead(
  operation: DatabaseOperation,
  at: number,
  first: number,
  last: number,
  versions: Versions,
): string[] | undefined {
  const { refusal, oldestRevision } = operation;
  if (refusal === "ErrFutureRevision")
    return 2 * at - 1 <= first ? ["The revision was not in the future."] : undefined;
  if (refusal === "ErrCompacted")
    return oldestRevision === undefined || at >= oldestRevision || 2 * oldestRevision > last
      ? [`It cannot be compacted, if ${oldestRevision} is the oldest one.`]
      : undefined;
  if (2 * at > last) return ["It has read a revision from the future."];
  return isReadAt(operation, at, versions) ? undefined : whyNot(operation, at, versions).slice(1);
}

function wrong(operation: DatabaseOperation, explanation: readonly string[]): DatabaseVerdict {
  return { ok: false, explanation: [describeDatabaseOperation(operation), ...explanation] };
}
