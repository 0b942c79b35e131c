import { explainSearch, explainUnwritten } from "./explanation.ts";
import { KeyHistory } from "./key-history.ts";
import type { Operation } from "./operation.ts";
import { Search, SearchExhausted } from "./search.ts";

/**
 * Whether a history is linearizable. If not, `key` is a key whose history is wrong, and `explanation` says why in lines
 * of text.
 */
export type Verdict =
  { readonly ok: true } | { readonly ok: false; readonly key: string; readonly explanation: string[] };

/** Enough for a long history with tens of concurrent operations. Many more configurations would not fit into memory. */
const configurationsMaxDefault = 1_000_000;

/**
 * Checks whether one order of events explains all answers that clients got. In this order each successful operation
 * takes effect at one moment from its start to its end, both included. A write with an unknown outcome takes effect at
 * one moment after its start, or never. A failed operation never takes effect.
 *
 * Each key is a register of its own. A history is linearizable if the history of each key is (Herlihy and Wing), so the
 * keys are checked one by one. `initial` holds the values at the beginning. Other keys do not exist then.
 *
 * Throws if the search for one key ends after `configurationsMax` configurations without an answer.
 */
export function checkLinearizable(
  history: readonly Operation[],
  initial: ReadonlyMap<string, string> = new Map(),
  configurationsMax = configurationsMaxDefault,
): Verdict {
  for (const [key, operations] of Map.groupBy(history, (operation) => operation.key)) {
    const explanation = checkKey(key, new KeyHistory(operations, initial.get(key)), configurationsMax);
    if (explanation !== undefined) return { ok: false, key, explanation };
  }
  return { ok: true };
}

/** Returns an explanation why the history of a key is not linearizable, or undefined if it is linearizable. */
function checkKey(key: string, history: KeyHistory, configurationsMax: number): string[] | undefined {
  if (history.steps.length === 0) return undefined;
  const unwritten = explainUnwritten(history);
  if (unwritten !== undefined) return unwritten;
  try {
    const { isComplete, best } = new Search(history).run(configurationsMax);
    return isComplete ? undefined : explainSearch(history, best);
  } catch (error) {
    if (!(error instanceof SearchExhausted)) throw error;
    throw new Error(
      `Cannot decide on the history of the key ${JSON.stringify(key)}: the best of ${configurationsMax} ` +
        `configurations has ${error.best.count} of ${history.steps.length} operations; ` +
        "check a shorter history, or one with fewer operations at a time, or allow more configurations",
      { cause: error },
    );
  }
}
