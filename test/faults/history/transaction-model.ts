import type { Changes, Content, ModelRecord, Span } from "./versions.ts";

// A second, simple implementation of transactions. It works on texts and knows no limits. The checkers of histories and
// the simulator compare the database with it.

export interface ModelComparison {
  readonly subject: "value" | "created" | "modified" | "count";
  readonly relation: "equal" | "not-equal" | "less" | "greater";
  /** One key, or all keys of a span. */
  readonly keys: string | Span;
  readonly operand: string | number;
}

export type ModelOperation =
  | { readonly type: "get"; readonly key: string }
  | {
      readonly type: "range";
      readonly span: Span;
      readonly reads: "records" | "keys" | "count";
      /** 0 for no limit. */
      readonly limit: number;
      readonly isReverse?: boolean;
    }
  /** Without a value, the key keeps its value and gets a new revision. */
  | { readonly type: "put"; readonly key: string; readonly value: string | undefined }
  | { readonly type: "delete"; readonly key: string }
  | { readonly type: "delete-range"; readonly span: Span }
  | { readonly type: "add"; readonly key: string; readonly by: number }
  | { readonly type: "transaction"; readonly transaction: ModelTransaction };

export interface ModelTransaction {
  readonly continuesAfterFailure?: boolean;
  readonly comparisons: readonly ModelComparison[];
  readonly ifTrue: readonly ModelOperation[];
  readonly ifFalse: readonly ModelOperation[];
}

/** The answer of one operation. A field that is absent was not told, or does not belong to the operation. */
export interface ModelResult {
  readonly status?: string;
  /** The record that a get has read, or that a put or a delete has replaced. */
  readonly record?: Partial<ModelRecord> | undefined;
  /** The records of a range, or its keys alone. */
  readonly rows?: readonly (readonly [key: string, record?: Partial<ModelRecord>])[];
  readonly hasMore?: boolean;
  readonly count?: number;
  readonly sum?: number;
  readonly answer?: ModelAnswer;
}

export interface ModelAnswer {
  readonly isTrue?: boolean;
  readonly results?: readonly ModelResult[];
}

export interface Ran {
  /** If it is not OK, the whole transaction has failed and changes nothing. */
  readonly status: string;
  readonly answer: ModelAnswer;
  readonly changes: Changes;
}

const ok = { status: "OK" };
const noKey = { status: "ErrNoKey" };

/** Runs a transaction on this content. Its changes get the number `revision`. */
export function runTransaction(before: Content, revision: number, transaction: ModelTransaction): Ran {
  const run = new Run(before, revision);
  const { status, answer = {} } = run.transaction(transaction);
  return { status: status!, answer, changes: status === "OK" ? run.changes : new Map() };
}

class Run {
  readonly #before: Content;
  readonly #revision: number;
  #changed = new Map<string, ModelRecord | undefined>();

  constructor(before: Content, revision: number) {
    this.#before = before;
    this.#revision = revision;
  }

  /** The changes without keys that did not exist before and do not exist now. */
  get changes(): Changes {
    const isChange = ([key, record]: [string, ModelRecord | undefined]) =>
      record !== undefined || this.#before.get(key) !== undefined;
    return new Map([...this.#changed].filter(isChange));
  }

  transaction({ comparisons, ifTrue, ifFalse, continuesAfterFailure }: ModelTransaction): ModelResult {
    const isTrue = comparisons.every((comparison) => this.#isTrue(comparison));
    const results: ModelResult[] = [];
    for (const operation of isTrue ? ifTrue : ifFalse) {
      const saved = new Map(this.#changed);
      const result = this.#operation(operation);
      const { status } = result;
      const isAnswer = status === "ErrNoKey" && (operation.type === "get" || operation.type === "delete");
      if (status !== "OK" && !isAnswer) {
        if (continuesAfterFailure !== true) return { status: status! };
        this.#changed = saved;
      }
      results.push(result);
    }
    return { ...ok, answer: { isTrue, results } };
  }

  /** All comparisons see the content before the transaction. */
  #isTrue(comparison: ModelComparison): boolean {
    const { keys } = comparison;
    if (typeof keys === "string") return isTrueFor(comparison, this.#before.get(keys));
    const found = this.#before.keysIn(keys);
    if (found.length === 0) return isTrueFor(comparison, undefined);
    return found.every((key) => isTrueFor(comparison, this.#before.get(key)));
  }

  #operation(operation: ModelOperation): ModelResult {
    switch (operation.type) {
      case "get": {
        const record = this.#get(operation.key);
        return record === undefined ? noKey : { ...ok, record };
      }
      case "put": {
        const record = this.#get(operation.key);
        const value = operation.value ?? record?.value;
        if (value === undefined) return noKey;
        this.#put(operation.key, value);
        return { ...ok, record };
      }
      case "delete": {
        const record = this.#get(operation.key);
        if (record === undefined) return noKey;
        this.#changed.set(operation.key, undefined);
        return { ...ok, record };
      }
      case "delete-range": {
        const rows = this.#keysIn(operation.span).map((key) => [key, this.#get(key)!] as const);
        for (const [key] of rows) this.#changed.set(key, undefined);
        return { ...ok, rows, count: rows.length };
      }
      case "add": {
        const sum = Number(this.#get(operation.key)?.value ?? "0") + operation.by;
        if (Number.isNaN(sum)) return { status: "ErrNotNumber" };
        this.#put(operation.key, String(sum));
        return { ...ok, sum };
      }
      case "range":
        return this.#range(operation);
      case "transaction":
        return this.transaction(operation.transaction);
    }
  }

  #range({ span, reads, limit, isReverse }: ModelOperation & { readonly type: "range" }): ModelResult {
    const all = this.#keysIn(span);
    if (isReverse === true) all.reverse();
    const keys = limit === 0 ? all : all.slice(0, limit);
    const hasMore = keys.length < all.length;
    if (reads === "count") return { ...ok, count: keys.length, hasMore };
    const rows = keys.map((key) => (reads === "keys" ? ([key] as const) : ([key, this.#get(key)!] as const)));
    return { ...ok, rows, hasMore };
  }

  #get(key: string): ModelRecord | undefined {
    return this.#changed.has(key) ? this.#changed.get(key) : this.#before.get(key);
  }

  #keysIn(span: Span): string[] {
    if (this.#changed.size === 0) return this.#before.keysIn(span);
    const { start, end } = span;
    const changed = [...this.#changed.keys()].filter(
      (key) => key >= start && (end === undefined || key < end),
    );
    const keys = new Set([...this.#before.keysIn(span), ...changed]);
    return [...keys].filter((key) => this.#get(key) !== undefined).sort();
  }

  /** Several puts of one key in a transaction count as one. A put after a deletion begins a new life of the key. */
  #put(key: string, value: string): void {
    const revision = this.#revision;
    const present = this.#get(key);
    const count = (present?.count ?? 0) + (present !== undefined && this.#changed.has(key) ? 0 : 1);
    this.#changed.set(key, { value, created: present?.created ?? revision, modified: revision, count });
  }
}

function isTrueFor(
  { subject, relation, operand }: ModelComparison,
  record: ModelRecord | undefined,
): boolean {
  // A missing key has no value to compare, and all its numbers are 0.
  if (subject === "value" && record === undefined) return false;
  const found = record?.[subject] ?? 0;
  if (relation === "equal") return found === operand;
  if (relation === "not-equal") return found !== operand;
  return relation === "less" ? found < operand : found > operand;
}

/** Whether no operation of the transaction, in either branch, can change a key. */
export function isReadOnly({ ifTrue, ifFalse }: ModelTransaction): boolean {
  return [...ifTrue, ...ifFalse].every(
    (operation) =>
      operation.type === "get" ||
      operation.type === "range" ||
      (operation.type === "transaction" && isReadOnly(operation.transaction)),
  );
}

/** Whether all that a client was told agrees with what the model found. The client need not know everything. */
export function agrees(told: unknown, found: unknown): boolean {
  if (told === undefined || told === found) return true;
  if (typeof told !== "object" || typeof found !== "object" || told === null || found === null) return false;
  if (Array.isArray(told) && Array.isArray(found) && told.length !== found.length) return false;
  return Object.entries(told).every(([name, value]) =>
    agrees(value, (found as Record<string, unknown>)[name]),
  );
}
