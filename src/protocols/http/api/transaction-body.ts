import { measureJson } from "../../../client/request-size.ts";
import { KvraftError } from "../../../lib/error.ts";
import type { Transaction } from "../../../wire/transaction/transaction.ts";
import { HttpError } from "../../http1/http-error.ts";
import type { IterationBudget } from "../../http1/iteration-budget.ts";
import { parseTransaction, transactionSteps } from "../../json/transaction.ts";
import { transactionValuesMax } from "../api-limits.ts";
import type { ApiCall } from "./route.ts";

/** A body of up to this many bytes is parsed in one step. */
const shortBytesMax = 64 * 1024;

/** The last long body of each port. They are parsed one at a time, because each needs several times its size in memory. */
const lastLong = new WeakMap<IterationBudget, Promise<unknown>>();

/** Parses the body of a request. Rejects with an HttpError. */
export async function transactionIn(call: ApiCall): Promise<Transaction> {
  const { body, turns } = call;
  try {
    if (body.length <= shortBytesMax) return await turns.run(() => parseTransaction(body));
    const parsed = (lastLong.get(turns) ?? Promise.resolve()).then(() => inSteps(call));
    const forget = (): void => {};
    lastLong.set(turns, parsed.then(forget, forget));
    return await parsed;
  } catch (error) {
    throw error instanceof KvraftError ? new HttpError(400, "BadRequest", error.message) : error;
  }
}

async function inSteps({ body, turns }: ApiCall): Promise<Transaction> {
  if ((await turns.run(() => measureJson(body, "The transaction"))) > transactionValuesMax) {
    const text = `Cannot read the transaction: its JSON has more than ${transactionValuesMax} values; divide it`;
    throw new HttpError(413, "ErrTooLarge", text);
  }
  for (const steps = transactionSteps(body); ;) {
    const step = await turns.run(() => steps.next());
    if (step.done) return step.value;
  }
}
