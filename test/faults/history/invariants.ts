import { brief, type DatabaseOperation, describeDatabaseOperation } from "./database-operation.ts";
import type { ModelOperation } from "./transaction-model.ts";

/**
 * Checks what must be true for the operations of `Workload`, whatever the outcome of unknown writes was. Returns a
 * description of the first problem. The checks need no order of the writes, so they also fit long histories with many
 * unknown writes.
 */
export function findBrokenInvariant(history: readonly DatabaseOperation[]): string | undefined {
  const done = history.filter(({ outcome }) => outcome === "ok");
  return (
    problemOfSums(done) ??
    problemOfSameRevision(done) ??
    problemOfClaims(done) ??
    problemOfCounters(done) ??
    problemOfTime(done)
  );
}

/** Each transfer moves money from one account to another one. So the sum of all accounts is 0 at every revision. */
function problemOfSums(done: readonly DatabaseOperation[]): string | undefined {
  const wrong = done.find((operation) => {
    const { reads, limit } = rangeOf(operation) ?? {};
    if (reads !== "records" || limit !== 0) return false;
    const accounts = rowsOf(operation).filter(([key]) => key.includes("bank/"));
    return accounts.reduce((sum, [, record]) => sum + Number(record?.value), 0) !== 0;
  });
  return wrong && `The sum of all accounts is not 0: ${describeDatabaseOperation(wrong)}`;
}

/** Two reads of one range at one revision find the same, whenever and from whichever node they are read. */
function problemOfSameRevision(done: readonly DatabaseOperation[]): string | undefined {
  const first = new Map<string, DatabaseOperation>();
  for (const operation of done) {
    const { at = operation.revision, refusal } = operation;
    const range = rangeOf(operation);
    if (range === undefined || at === undefined || refusal !== undefined) continue;
    const name = `${at} ${JSON.stringify(range)}`;
    const other = first.get(name);
    if (other === undefined) first.set(name, operation);
    else if (JSON.stringify(rowsOf(other)) !== JSON.stringify(rowsOf(operation)))
      return `Two reads of revision ${at} differ:\n${[other, operation].map(describeDatabaseOperation).join("\n")}`;
  }
  return undefined;
}

/** A name that was claimed is never free again. So only one claim of it succeeds. */
function problemOfClaims(done: readonly DatabaseOperation[]): string | undefined {
  const owners = new Map<string, DatabaseOperation>();
  for (const operation of done) {
    const [put] = operation.transaction.ifTrue;
    const isClaim = put?.type === "put" && put.key.includes("claim/") && operation.answer?.isTrue === true;
    if (!isClaim) continue;
    const other = owners.get(put.key);
    if (other !== undefined)
      return `Two programs have claimed ${put.key}:\n${[other, operation].map(describeDatabaseOperation).join("\n")}`;
    owners.set(put.key, operation);
  }
  return undefined;
}

/** A counter only grows, so no sum is returned twice. An increment that was lost or repeated makes a gap or a repetition. */
function problemOfCounters(done: readonly DatabaseOperation[]): string | undefined {
  const seen = new Set<string>();
  for (const operation of done) {
    const [add] = operation.transaction.ifTrue;
    const sum = operation.answer?.results?.[0]?.sum;
    if (add?.type !== "add" || !add.key.includes("count/") || sum === undefined) continue;
    if (seen.has(`${add.key} ${sum}`))
      return `Two increments have one sum: ${describeDatabaseOperation(operation)}`;
    seen.add(`${add.key} ${sum}`);
  }
  return undefined;
}

/** An operation that began after the end of another one is not told an earlier revision. */
function problemOfTime(done: readonly DatabaseOperation[]): string | undefined {
  const told = done.filter(({ revision, at }) => revision !== undefined && at === undefined);
  const byEnd = told.toSorted((a, b) => a.end - b.end).values();
  let ended = byEnd.next();
  let latest: DatabaseOperation | undefined;
  for (const operation of told.toSorted((a, b) => a.start - b.start)) {
    for (; !ended.done && ended.value.end < operation.start; ended = byEnd.next())
      if (latest === undefined || ended.value.revision! > latest.revision!) latest = ended.value;
    if (latest !== undefined && latest.revision! > operation.revision!)
      return `The revision goes back in time:\n${[latest, operation].map(describeDatabaseOperation).join("\n")}`;
  }
  return undefined;
}

function rangeOf({
  transaction,
}: DatabaseOperation): (ModelOperation & { readonly type: "range" }) | undefined {
  const [operation] = transaction.ifTrue;
  return operation?.type === "range" ? operation : undefined;
}

function rowsOf({ answer }: DatabaseOperation) {
  return answer?.results?.[0]?.rows ?? [];
}

/** Checks the counters of the workload at the end: each one has all acknowledged increments, and no others. */
export function problemOfFinalCounters(
  history: readonly DatabaseOperation[],
  values: ReadonlyMap<string, number>,
): string | undefined {
  for (const [key, value] of values) {
    const adds = history.filter(
      ({ transaction: { ifTrue } }) => ifTrue[0]?.type === "add" && ifTrue[0].key === key,
    );
    const least = adds.filter(({ outcome }) => outcome === "ok").length;
    const most = least + adds.filter(({ outcome }) => outcome === "unknown").length;
    if (value < least || value > most)
      return `${key} is ${brief(value)}, wanted ${least} (acknowledged) to ${most} (with those of unknown outcome)`;
  }
  return undefined;
}
