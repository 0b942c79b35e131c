import { Comparison } from "../../client/writes/comparisons.ts";
import { Operation } from "../../client/writes/operation.ts";
import type { Transaction, Operation as WireOperation } from "../../kv/transaction/transaction.ts";
import type { OperationResult, TransactionResult } from "../../kv/transaction/transaction-result.ts";
import type { Client } from "../context.ts";

/** Runs a parsed transaction on the cluster. Returns the server's result for each operation, without converting it. */
export async function runTransaction(
  client: Pick<Client, "transaction">,
  { comparisons, ifTrue, ifFalse }: Transaction,
): Promise<TransactionResult & { readonly revision: number }> {
  return client
    .transaction()
    .if(...comparisons.map((comparison) => new Comparison(comparison)))
    .then(...ifTrue.map(rawOperation))
    .else(...ifFalse.map(rawOperation))
    .run();
}

function rawOperation(operation: WireOperation): Operation<OperationResult> {
  return new Operation(operation, (result) => result);
}
