import { assert } from "../../../src/lib/assert.ts";
import { type DatabaseOperation, describeDatabaseOperation } from "../history/database-operation.ts";
import { findBrokenInvariant } from "../history/invariants.ts";
import { checkLinearizable } from "../history/linearizability.ts";
import type { Operation } from "../history/operation.ts";
import { checkVersionOrder } from "../history/version-order.ts";
import type { StateChecker } from "./state-checker.ts";

/**
 * Compares what the clients saw with what the servers did. Each acknowledged put must be in the history of the servers,
 * and no put that failed may be there. All answers together must fit one order of operations. `entryOf` returns the log
 * entry whose put of this value took effect.
 */
export function checkHistory(
  history: readonly Operation[],
  entryOf: (value: string) => number | undefined,
): void {
  for (const { operation, key, value, outcome, client } of history) {
    if (operation !== "put") continue;
    const isDone = entryOf(value!) !== undefined;
    const what = `the put of ${key} = "${value!.slice(0, 20)}" by ${client}`;
    if (outcome === "ok") assert(isDone, `${what} was acknowledged, so it is in the history`);
    if (outcome === "failed") assert(!isDone, `${what} failed, so it is not in the history`);
  }
  const verdict = checkLinearizable(history);
  if (!verdict.ok)
    assert(
      false,
      `the results of clients for "${verdict.key}" fit one order of events:\n${verdict.explanation.join("\n")}`,
    );
}

/** Compares what programs saw with what the servers did. No put that failed may be there. */
export function checkDatabaseHistory(history: readonly DatabaseOperation[], state: StateChecker): void {
  const fail = (operation: DatabaseOperation, why: readonly string[]) =>
    assert(false, [describeDatabaseOperation(operation), ...why].join("\n"));
  const broken = findBrokenInvariant(history);
  if (broken !== undefined) assert(false, broken);
  for (const operation of history)
    for (const put of operation.outcome === "failed" ? operation.transaction.ifTrue : [])
      if (put.type === "put" && state.entryOf(put.value!) !== undefined)
        fail(operation, ["The call failed, but its put is in the history of the servers."]);
  for (const operation of history)
    if ((operation.oldestRevision ?? 0) > state.compactRevision)
      fail(operation, [`Revision ${state.compactRevision} can still be read.`]);
  const verdict = checkVersionOrder(history, state.versions);
  if (!verdict.ok) assert(false, `programs see one order of events: ${verdict.explanation.join("\n")}`);
}
