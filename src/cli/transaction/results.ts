import type { Operation, Transaction } from "../../kv/transaction/transaction.ts";
import type { OperationResult, TransactionResult } from "../../kv/transaction/transaction-result.ts";
import { unreachable } from "../../lib/assert.ts";
import { toUtf8 } from "../../lib/bytes.ts";
import type { Context, Settings } from "../context.ts";
import { recordFields, writeKey, writeRecord } from "../kv/record-lines.ts";
import { LineWriter } from "../output/line-writer.ts";
import { keyNotFound } from "../output/messages.ts";
import { jsonField } from "../output/output.ts";
import { quoteWord } from "../prompt/quoting.ts";

/**
 * Prints the result of each operation of a transaction, in the format of the standalone command (`put`, `list` and so on).
 * `get` also prints its key, because a transaction may read several.
 */
export async function printResults(
  context: Context,
  settings: Settings,
  transaction: Transaction,
  { isTrue, results }: TransactionResult,
): Promise<void> {
  const operations = isTrue ? transaction.ifTrue : transaction.ifFalse;
  const lines = new LineWriter(context.stdout);
  for (const [index, operation] of operations.entries()) {
    const result = results[index]!;
    if (operation.type === "transaction") {
      await lines.flush();
      await printResults(context, settings, operation.transaction, result.transaction!);
      continue;
    }
    if (operation.type === "get" && result.record === undefined)
      keyNotFound(context, quoteWord(operation.key));
    if (operation.type === "get" && result.record !== undefined) {
      writeRecord(lines, operation.key, result.record, settings);
      await lines.endLine();
    }
    for (const { key, record } of result.rows ?? []) {
      if (record === undefined) writeKey(lines, key, settings);
      else writeRecord(lines, key, record, settings);
      await lines.endLine();
    }
    const text = summaryOf(operation, result, context.prompt?.isForPeople !== false);
    if (text === undefined) continue;
    lines.text(text);
    await lines.endLine();
  }
  await lines.flush();
}

/**
 * Returns the one-line result of an operation: a sum, a count or "OK". Returns undefined for reads that print records, and
 * for puts and deletes when `showsChanges` is false.
 */
function summaryOf(operation: Operation, result: OperationResult, showsChanges: boolean): string | undefined {
  if (operation.type === "add") return `${result.sum}`;
  if (operation.type === "range") return operation.reads === "count" ? `${result.count}` : undefined;
  if (!showsChanges || operation.type === "get") return undefined;
  return operation.type === "put" ? "OK" : `${deletedBy(result)}`;
}

/** Returns how many keys a delete operation removed, whether it targeted one key or a range. */
function deletedBy({ status, count }: OperationResult): number {
  return count ?? (status === "OK" ? 1 : 0);
}

/** Returns the result of a transaction as the fields of a JSON object. */
export function resultFields(
  settings: Settings,
  transaction: Transaction,
  { isTrue, results }: TransactionResult,
): Record<string, unknown> {
  const operations = isTrue ? transaction.ifTrue : transaction.ifFalse;
  return {
    branch: isTrue ? "then" : "else",
    results: operations.map((operation, index) => fieldsOf(settings, operation, results[index]!)),
  };
}

function fieldsOf(
  settings: Settings,
  operation: Operation,
  result: OperationResult,
): Record<string, unknown> | null {
  const { encoding } = settings;
  switch (operation.type) {
    case "get":
      return result.record === undefined ? null : recordFields(operation.key, result.record, settings);
    case "query":
      return { count: result.count };
    case "range":
      if (operation.reads === "count") return { count: result.count };
      return {
        records: result.rows!.map(({ key, record }) =>
          record === undefined ? jsonField("key", key, encoding) : recordFields(key, record, settings),
        ),
        hasMore: result.hasMore,
      };
    case "grant":
    case "put":
      return { ok: true };
    case "revoke":
    case "delete":
    case "clear":
    case "delete-range":
      return { deleted: deletedBy(result) };
    case "add":
      return {
        ...jsonField("key", operation.key, encoding),
        ...jsonField("value", toUtf8(`${result.sum}`), encoding),
      };
    case "transaction":
      return resultFields(settings, operation.transaction, result.transaction!);
    default:
      return unreachable(operation);
  }
}
