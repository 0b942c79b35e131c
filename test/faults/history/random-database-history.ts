import type { Prng } from "../../../src/env/prng.ts";
import type { DatabaseOperation } from "./database-operation.ts";
import {
  isReadOnly,
  type ModelOperation,
  type ModelTransaction,
  runTransaction,
} from "./transaction-model.ts";
import { Versions } from "./versions.ts";

export interface DatabaseHistoryOptions {
  readonly operations: number;
  readonly clients: number;
  readonly keys: number;
}

/**
 * Returns a random history that is strictly serializable, because the model gives the answers. Each operation takes
 * effect at one moment between its start and its end.
 */
export function randomDatabaseHistory(prng: Prng, options: DatabaseHistoryOptions): DatabaseOperation[] {
  const calls: { client: string; start: number; end: number; effect: number }[] = [];
  for (let client = 0; client < options.clients; client++) {
    let time = prng.int(0, 5);
    for (let left = Math.ceil(options.operations / options.clients); left > 0; left--) {
      const start = time;
      const end = start + prng.int(1, 12);
      calls.push({ client: `c${client}`, start, end, effect: prng.int(start * 100, end * 100) });
      time = end + prng.int(0, 3);
    }
  }
  const versions = new Versions();
  let revision = versions.revision;
  return calls
    .sort((a, b) => a.effect - b.effect)
    .map(({ effect: _, ...call }, number): DatabaseOperation => {
      const transaction = drawTransaction(prng, options.keys, number);
      const at = isReadOnly(transaction) && prng.chance(1, 3) ? prng.int(1, revision) : undefined;
      // Sometimes another writer has changed other keys.
      const next = revision + (prng.chance(1, 10) ? 2 : 1);
      const { answer, changes } = runTransaction(versions.at(at ?? revision), next, transaction);
      if (changes.size > 0) {
        revision = next;
        versions.commit(revision, changes);
      }
      const told = at === undefined ? { revision } : { at };
      return { ...call, transaction, answer, ...told, outcome: "ok" };
    });
}

/** Each put has a value of its own. */
function drawTransaction(prng: Prng, keys: number, number: number): ModelTransaction {
  const draw = () => `k${String(prng.int(1, keys)).padStart(4, "0")}`;
  const [key, other] = [draw(), draw()];
  const [start, end] = key < other ? [key, other] : [other, undefined];
  const one = (operation: ModelOperation) => ({ comparisons: [], ifTrue: [operation], ifFalse: [] });
  const put = (at: string): ModelOperation => ({ type: "put", key: at, value: `v${number}` });
  switch (prng.int(1, 10)) {
    case 1:
      return one({ type: "delete", key });
    case 2:
      return one({ type: "delete-range", span: { start: key, end: `${key}~` } });
    case 3:
      return one({ type: "add", key: `n${prng.int(1, 3)}`, by: prng.int(1, 3) });
    case 4:
      return { comparisons: [], ifTrue: [put(key), put(other)], ifFalse: [] };
    case 5:
      return {
        comparisons: [{ subject: "created", relation: "equal", keys: key, operand: 0 }],
        ifTrue: [put(key)],
        ifFalse: [{ type: "get", key }],
      };
    case 6:
      return one(put(key));
    default:
      return one({ type: "range", span: { start, end }, reads: "records", limit: prng.pick([0, 0, 3]) });
  }
}

/** Returns the same history with one answer of another operation of the same kind. Returns undefined if there is none. */
export function withWrongAnswer(
  prng: Prng,
  history: readonly DatabaseOperation[],
): DatabaseOperation[] | undefined {
  const kindOf = ({ transaction, at }: DatabaseOperation) =>
    `${transaction.ifTrue.map(({ type }) => type)} ${transaction.comparisons.length} ${at === undefined}`;
  const one = prng.pick(history);
  const others = history.filter((each) => each !== one && kindOf(each) === kindOf(one));
  if (others.length === 0) return undefined;
  const { answer, revision } = prng.pick(others);
  const told = { ...(answer && { answer }), ...(revision !== undefined && { revision }) };
  const changed = prng.chance(1, 2) ? { ...one, ...told } : { ...one, ...(answer && { answer }) };
  return history.map((each) => (each === one ? changed : each));
}
