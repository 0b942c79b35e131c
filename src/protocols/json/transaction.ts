/**
 * The JSON form of a transaction. It has the statements of the text form of `kvraft txn`, each as an object with a `type`:
 *
 *     {"if": [{"type": "value", "key": "alice", "operator": "=", "operand": "100"}],
 *      "then": [{"type": "put", "key": "alice", "value": "90"}, {"type": "increment", "key": "bob", "by": 10}],
 *      "else": [{"type": "get", "key": "alice"}]}
 *
 * Keys and values must be strings, because a JSON number has many spellings (1, 1.0, 1e0).
 */
import type { TObject, TSchema } from "@sinclair/typebox";
import { measureJson } from "../../client/request-size.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { abridged } from "../../lib/text.ts";
import { transactionDepthMax } from "../../wire/state-limits.ts";
import type { Transaction, TxnOperation } from "../../wire/transaction/transaction.ts";
import { decodeField, formOf, formsOf } from "./byte-fields.ts";
import { isJsonObject, type JsonDocument, JsonNumber, type Path, readDocument } from "./document.ts";
import { outlineOf } from "./outline.ts";
import { check, FieldError } from "./schema.ts";
import {
  innerTransaction,
  isId,
  type JsonStatement,
  jsonConditions,
  jsonOperations,
  outerTransaction,
} from "./statements.ts";
import { TransactionSource, tooDeep } from "./transaction-source.ts";

type Fields = Readonly<Record<string, unknown>>;

/** Throws a KvraftError with the line of the first problem, or a KVError if no server would take so much. */
export function parseTransaction(content: Bytes, path?: string): Transaction {
  measureJson(content, "The transaction");
  for (const steps = transactionSteps(content, path); ;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** Like `parseTransaction`, for content that has been measured. It yields between its steps, so that other work can run. */
export function* transactionSteps(content: Bytes, path?: string): Generator<void, Transaction> {
  const source = new TransactionSource(path);
  const outline = outlineOf(content);
  yield;
  const document = readDocument(content, source, outline);
  yield;
  return yield* new TransactionReader(document, source).read();
}

const forms = new Map(
  ["key", "value", "operand", "prefix", "start", "end", "after"].map((name) => [name, formsOf(name)]),
);

class TransactionReader {
  readonly #document: JsonDocument;
  readonly #source: TransactionSource;
  /** The JSON path of the object that is being read. It stays set after a throw, so that the error can name the line. */
  readonly #path: (string | number)[] = [];

  constructor(document: JsonDocument, source: TransactionSource) {
    this.#document = document;
    this.#source = source;
  }

  *read(): Generator<void, Transaction> {
    const { value } = this.#document;
    try {
      return this.#transaction(objectOf(value), 1);
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      yield;
      const field: Path = error instanceof FieldError ? [error.field] : [];
      throw this.#source.error(this.#document.lineOf([...this.#path, ...field]), error.message);
    }
  }

  #transaction(fields: Fields, depth: number): Transaction {
    if (depth > transactionDepthMax) throw new KvraftError("USAGE", tooDeep);
    check<TObject>(depth === 1 ? outerTransaction : innerTransaction, fields, "txn");
    const operation = (item: Fields): TxnOperation =>
      item["type"] === "txn"
        ? { type: "transaction", transaction: this.#transaction(item, depth + 1) }
        : this.#statement(item, jsonOperations, "", ["txn"]);
    return {
      continuesAfterFailure: false,
      comparisons: this.#each(fields, "if", (item) => this.#statement(item, jsonConditions, "if ", [])),
      ifTrue: this.#each(fields, "then", operation),
      ifFalse: this.#each(fields, "else", operation),
    };
  }

  #each<Result>(fields: Fields, name: string, read: (item: Fields) => Result): Result[] {
    return ((fields[name] ?? []) as unknown[]).map((item, at) => {
      this.#path.push(name, at);
      const result = read(objectOf(item));
      this.#path.length -= 2;
      return result;
    });
  }

  #statement<Result>(
    written: Fields,
    table: readonly JsonStatement<Result>[],
    lead: string,
    otherTypes: string[],
  ): Result {
    const statement = table.find(({ type }) => type === written["type"]);
    if (statement === undefined)
      throw unknownType(written["type"], [...table.map(({ type }) => type), ...otherTypes]);
    const subject = lead + statement.type;
    const fields: Record<string, unknown> = Object.create(null);
    for (const name in written) fields[name] = usualForm(written[name], statement.schema.properties[name]);
    check(statement.schema, fields, subject);
    return statement.read(fields, {
      subject,
      digits: (name) => textOf(written[name]),
      bytes: (name) => {
        const form = formOf(forms.get(name)!, fields);
        if (form === undefined) return undefined;
        const text = fields[form.name] as string;
        this.#source.size.add(text.length, form.encoding);
        return decodeField(text, form.encoding, name);
      },
    });
  }
}

/**
 * Converts a value to the type in its schema. Users may write a number as a string to avoid rounding, or an id as a number.
 */
function usualForm(value: unknown, schema: TSchema | undefined): unknown {
  const text = textOf(value);
  if (text === undefined || schema === undefined) return value;
  if (isId in schema) return text;
  const digits = "minimum" in schema ? /^\d{1,16}$/ : /^[+-]?\d{1,30}$/;
  return schema["type"] === "integer" && digits.test(text) ? Number(text) : value;
}

function textOf(value: unknown): string | undefined {
  return value instanceof JsonNumber ? value.text : typeof value === "string" ? value : undefined;
}

function objectOf(value: unknown): Fields {
  if (isJsonObject(value)) return value;
  throw new KvraftError("USAGE", 'found no object, wanted one such as {"type":"get","key":"a"}');
}

function unknownType(type: unknown, wanted: readonly string[]): KvraftError {
  if (type === undefined) return new KvraftError("USAGE", 'an object has no field "type"');
  const found =
    typeof type === "string" ? `the type ${JSON.stringify(abridged(type))}` : "a type that is no string";
  return new KvraftError("USAGE", `found ${found}, wanted one of: ${wanted.join(", ")}`);
}
