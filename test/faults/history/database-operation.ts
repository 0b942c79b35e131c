import type { Outcome } from "./operation.ts";
import { agrees, type ModelAnswer, type ModelTransaction, type Ran } from "./transaction-model.ts";

/**
 * One operation on any number of keys, as its client saw it. Every operation is a transaction in the model. A put is a
 * transaction with one operation and no comparison, and so is a scan with all its pages.
 */
export interface DatabaseOperation {
  readonly client: string;
  readonly transaction: ModelTransaction;
  /** The revision that a read asked for. Without it, the operation sees the present content. */
  readonly at?: number;
  /** The revision that the client was told. A write that was done has one. */
  readonly revision?: number;
  /** Why the database did nothing, for example ErrNotNumber or ErrCompacted. Absent if it did what was asked. */
  readonly refusal?: string;
  /** With ErrCompacted, the oldest revision that can be read. */
  readonly oldestRevision?: number;
  /** What the client was told. It need not be complete. */
  readonly answer?: ModelAnswer;
  /** As in `Operation`. */
  readonly start: number;
  readonly end: number;
  readonly outcome: Outcome;
}

export type DatabaseVerdict =
  { readonly ok: true } | { readonly ok: false; readonly explanation: readonly string[] };

/** Whether this run of the model gives the answer that the client was told. */
export function isToldSo({ refusal = "OK", answer }: DatabaseOperation, ran: Ran): boolean {
  return refusal === ran.status && agrees(answer, ran.answer);
}

/** Describes an operation in one line. */
export function describeDatabaseOperation(operation: DatabaseOperation): string {
  const { client, start, end, outcome, transaction, at, revision, refusal, answer } = operation;
  const { comparisons, ifTrue, ifFalse } = transaction;
  const what = comparisons.length === 0 ? ifTrue : { comparisons, ifTrue, ifFalse };
  const parts = [
    `${client}, ${outcome === "unknown" ? `from ${start} on` : `${start} to ${end}`}: ${brief(what)}`,
    at === undefined ? "" : ` at revision ${at}`,
    outcome === "ok" ? ` was told ${refusal ?? brief(answer)}` : ` ${outcome}`,
    revision === undefined ? "" : `, revision ${revision}`,
  ];
  return parts.join("");
}

export function brief(value: unknown): string {
  const text = JSON.stringify(value) ?? "nothing";
  return text.length <= 400 ? text : `${text.slice(0, 400)}...`;
}
