import type { KeyRecord, ScannedRecord } from "../../../src/client/kv-client.ts";
import type { FoundRange } from "../../../src/client/writes/operations.ts";
import { modelOfRecord } from "./model-of.ts";
import type { ModelOperation, ModelResult } from "./transaction-model.ts";
import type { ModelRecord } from "./versions.ts";

/** Returns the results of a transaction, as the client library has returned them, in the words of the model. */
export function toldOf(operations: readonly ModelOperation[], results: readonly unknown[]): ModelResult[] {
  return operations.map((operation, at) => resultOf(operation, results[at]));
}

export function rowOf(record: ScannedRecord, isKeyOnly: boolean): readonly [string, ModelRecord?] {
  return isKeyOnly ? [record.keyText] : [record.keyText, modelOfRecord(record)];
}

function resultOf(operation: ModelOperation, result: unknown): ModelResult {
  switch (operation.type) {
    case "get":
      if (result === undefined) return { status: "ErrNoKey" };
      return { status: "OK", record: modelOfRecord(result as KeyRecord) };
    case "add":
      return { sum: Number(result) };
    case "delete":
      return { status: result === true ? "OK" : "ErrNoKey" };
    case "delete-range":
      return { count: Number(result) };
    case "range": {
      const { records, hasMore } = result as FoundRange;
      return { rows: records.map((record) => rowOf(record, operation.reads === "keys")), hasMore };
    }
    case "transaction": {
      const { isTrue, results } = result as {
        readonly isTrue: boolean;
        readonly results: readonly unknown[];
      };
      const { ifTrue, ifFalse } = operation.transaction;
      return { answer: { isTrue, results: toldOf(isTrue ? ifTrue : ifFalse, results) } };
    }
    case "put":
      return { status: "OK" };
  }
}
