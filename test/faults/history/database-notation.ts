import { assert } from "../../../src/lib/assert.ts";
import type { DatabaseOperation } from "./database-operation.ts";
import type { ModelAnswer, ModelComparison, ModelOperation, ModelTransaction } from "./transaction-model.ts";
import type { ModelRecord, Span } from "./versions.ts";

const pattern = /^(\w+) (\d+)-(\d+) (.+?)(?: -> (.+?))?(?: @(\d+))?([?!]?)$/;

/**
 * Reads a short history of a whole database from text. Operations are separated by semicolons. Behind `->` stands the
 * answer, and behind `@` the revision, if the client was told them:
 *
 * - `a 0-2 put x=1 y=2 @3`: client a put two keys in one transaction, from time 0 to time 2.
 * - `if x=1 z=- put x=2 -> yes`: x had the value 1 and z did not exist, so x was put.
 * - `delete x -> yes` found the key. `drop x..z -> 2` deleted two keys from x on and before z.
 * - `add n 1 -> 5` added 1 to n, which is 5 now.
 * - `read x..z -> x=1 y=2` found two keys, and `read x..z -> -` none. `read x..z from 3` reads revision 3.
 *   `x=1^2` says that revision 2 put this value.
 * - `-> compacted 5`: revision 5 is the oldest one that can be read. `-> future`: there is no such revision yet.
 * - A `?` at the end means that the outcome is unknown, and a `!` that the operation failed.
 */
export function databaseHistoryOf(text: string): DatabaseOperation[] {
  return text.split(";").map((part) => {
    const match = pattern.exec(part.trim());
    assert(match !== null, `"${part}" is one operation of a history`);
    const [, client, start, end, what, answer, revision, mark] = match;
    const [asked, at] = what!.split(" from ");
    const transaction = transactionOf(asked!);
    return {
      client: client!,
      transaction,
      ...(at !== undefined && { at: Number(at) }),
      ...(revision !== undefined && { revision: Number(revision) }),
      ...(answer !== undefined && toldOf(answer, transaction)),
      start: Number(start),
      end: Number(end),
      outcome: mark === "?" ? "unknown" : mark === "!" ? "failed" : "ok",
    };
  });
}

function transactionOf(text: string): ModelTransaction {
  const conditional = /^if (.+) put (.+)$/.exec(text);
  if (conditional === null) return { comparisons: [], ifTrue: operationsOf(text), ifFalse: [] };
  const comparisons = conditional[1]!.split(" ").map(comparisonOf);
  return { comparisons, ifTrue: operationsOf(`put ${conditional[2]}`), ifFalse: [] };
}

function comparisonOf(text: string): ModelComparison {
  const [keys, operand] = text.split("=") as [string, string];
  if (operand === "-") return { subject: "created", relation: "equal", keys, operand: 0 };
  return { subject: "value", relation: "equal", keys, operand };
}

function operationsOf(text: string): ModelOperation[] {
  const [what, ...rest] = text.split(" ") as [string, string, ...string[]];
  const [key, by] = rest as [string, string];
  if (what === "delete") return [{ type: "delete", key }];
  if (what === "drop") return [{ type: "delete-range", span: spanOf(key) }];
  if (what === "add") return [{ type: "add", key, by: Number(by) }];
  if (what === "read") return [{ type: "range", span: spanOf(key), reads: "records", limit: 0 }];
  assert(what === "put", `"${text}" is an operation`);
  return rest.map((pair) => {
    const [name, value] = pair.split("=") as [string, string];
    return { type: "put", key: name, value };
  });
}

function spanOf(text: string): Span {
  const [start, end] = text.split("..") as [string, string];
  return { start, end };
}

function toldOf(
  text: string,
  { comparisons, ifTrue }: ModelTransaction,
): Pick<DatabaseOperation, "answer" | "refusal" | "oldestRevision"> {
  if (text === "future") return { refusal: "ErrFutureRevision" };
  if (text.startsWith("compacted"))
    return { refusal: "ErrCompacted", oldestRevision: Number(text.split(" ")[1]) };
  return { answer: answerOf(text, comparisons.length > 0, ifTrue[0]!) };
}

function answerOf(text: string, isConditional: boolean, { type }: ModelOperation): ModelAnswer {
  if (isConditional) return { isTrue: text === "yes" };
  if (type === "delete") return { results: [{ status: text === "yes" ? "OK" : "ErrNoKey" }] };
  if (type === "delete-range") return { results: [{ count: Number(text) }] };
  if (type === "add") return { results: [{ sum: Number(text) }] };
  const rows = text === "-" ? [] : text.split(" ").map(rowOf);
  return { results: [{ rows }] };
}

function rowOf(text: string): readonly [string, Partial<ModelRecord>] {
  const [key, value, modified] = text.split(/[=^]/) as [string, string, string | undefined];
  return [key, { value, ...(modified !== undefined && { modified: Number(modified) }) }];
}
