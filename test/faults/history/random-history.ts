import type { Prng } from "../../../src/env/prng.ts";
import type { Operation } from "./operation.ts";

/** The properties of a random history. */
export interface HistoryOptions {
  readonly operations: number;
  readonly clients: number;
  readonly keys: number;
  /** The number of different values. If undefined, every put has a value of its own. */
  readonly values?: number | undefined;
  /** How many of a hundred operations have an unknown outcome. */
  readonly unknownPercent: number;
  readonly failedPercent: number;
  /** The longest time of an operation. Times are whole numbers, so with a smaller value more of them are equal. */
  readonly latencyMax: number;
}

interface Call {
  readonly client: string;
  readonly operation: Operation["operation"];
  readonly key: string;
  readonly value: string | undefined;
  readonly start: number;
  readonly end: number;
  readonly outcome: Operation["outcome"];
  /** The time at which the operation takes effect, or undefined if it never does. */
  readonly effect: number | undefined;
}

/**
 * Returns a random history that is linearizable, because real registers give the answers. Each client calls one
 * operation after the other, and each operation takes effect at one moment in between. An unknown write takes effect in
 * between, much later, or never.
 */
export function randomHistory(prng: Prng, options: HistoryOptions): Operation[] {
  const calls: Call[] = [];
  const perClient = Math.ceil(options.operations / options.clients);
  for (let client = 0; client < options.clients; client++) {
    let time = prng.int(0, options.latencyMax);
    for (let count = 0; count < perClient && calls.length < options.operations; count++) {
      const call = randomCall(prng, options, `c${client}`, time, calls.length);
      calls.push(call);
      time = call.end + prng.int(0, 2);
    }
  }
  return answerAll(calls);
}

function randomCall(prng: Prng, options: HistoryOptions, client: string, start: number, id: number): Call {
  const { latencyMax, values, keys, unknownPercent, failedPercent } = options;
  const latency = prng.chance(1, 50) ? latencyMax * 4 : latencyMax;
  const end = start + prng.int(1, latency);
  const drawn = prng.int(1, 100);
  const [failed, unknown] = [drawn <= failedPercent, drawn > 100 - unknownPercent];
  const late = prng.chance(1, 3) ? end + prng.int(0, latencyMax * 20) : prng.int(start, end);
  const operation = prng.pick(["put", "put", "get", "get", "get", "delete"] as const);
  return {
    client,
    operation,
    key: `k${prng.int(1, keys)}`,
    value: operation === "put" ? `v${values === undefined ? id : prng.int(1, values)}` : undefined,
    start,
    end,
    outcome: failed ? "failed" : unknown ? "unknown" : "ok",
    effect: failed || (unknown && prng.chance(1, 3)) ? undefined : unknown ? late : prng.int(start, end),
  };
}

/** Applies all operations to the registers in the order of their effects, and records what each client finds. */
function answerAll(calls: readonly Call[]): Operation[] {
  const registers = new Map<string, string>();
  const answers = new Map<Call, Pick<Operation, "value" | "existed">>();
  const effective = calls.filter(({ effect }) => effect !== undefined);
  for (const call of effective.sort((a, b) => a.effect! - b.effect!)) {
    const { operation, key, value } = call;
    const found = registers.get(key);
    if (operation === "get") answers.set(call, { value: found });
    if (operation === "delete") answers.set(call, { existed: found !== undefined });
    if (operation === "put") registers.set(key, value!);
    if (operation === "delete") registers.delete(key);
  }
  return calls.map((call) => {
    const { client, operation, key, value, start, end, outcome } = call;
    const answer = outcome === "ok" ? answers.get(call) : undefined;
    return { client, operation, key, value, ...answer, start, end, outcome };
  });
}

/**
 * Returns the same history with one wrong answer: a get finds an old value after other clients have already found a
 * newer one. Returns undefined if the history has no suitable get.
 */
export function withStaleRead(prng: Prng, history: readonly Operation[]): Operation[] | undefined {
  const done = history.filter(({ outcome }) => outcome === "ok");
  const put = prng.pick(done.filter(({ operation }) => operation === "put"));
  const gets = done.filter((each) => each.operation === "get" && each.key === put.key);
  const between = gets.filter(({ start, value }) => start > put.end && value !== put.value);
  const later = gets.filter(({ start }) => between.some(({ end }) => end < start));
  if (later.length === 0) return undefined;
  const stale = prng.pick(later);
  const value = `${put.value} once`;
  return history.map((each) => (each === put || each === stale ? { ...each, value } : each));
}
