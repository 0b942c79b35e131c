import { deletedBy } from "../../protocols/json/transaction-result.ts";
import type { Transaction, TxnOperation } from "../../wire/transaction/transaction.ts";
import type { OperationResult, TransactionResult } from "../../wire/transaction/transaction-result.ts";
import type { Context, Settings } from "../context.ts";
import { printRecord, writeKey } from "../kv/record-lines.ts";
import { LineWriter } from "../output/line-writer.ts";
import { keyNotFound } from "../output/messages.ts";
import { quoteWord } from "../output/quoting.ts";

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
      keyNotFound(context, operation.key, quoteWord(operation.key));
    if (operation.type === "get" && result.record !== undefined) {
      printRecord(lines, operation.key, result.record, settings);
      await lines.endLine();
    }
    for (const { key, record } of result.rows ?? []) {
      if (record === undefined) writeKey(lines, key, settings);
      else printRecord(lines, key, record, settings);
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
function summaryOf(
  operation: TxnOperation,
  result: OperationResult,
  showsChanges: boolean,
): string | undefined {
  if (operation.type === "add") return `${result.sum}`;
  if (operation.type === "range") return operation.reads === "count" ? `${result.count}` : undefined;
  if (!showsChanges || operation.type === "get") return undefined;
  return operation.type === "put" ? "OK" : `${deletedBy(result)}`;
}
