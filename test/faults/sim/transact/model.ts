/** Random steps of a transaction, how to run them on `tx`, and what they do to a plain map. */
import { z } from "zod";
import type { ActiveTransaction, KeySpace } from "../../../../src/client/kv-client.ts";
import type { Prng } from "../../../../src/env/prng.ts";

export type State = ReadonlyMap<string, string>;

interface Range {
  readonly prefix?: string;
  readonly start?: string;
  readonly end?: string;
}

export type Step =
  | { readonly type: "get"; readonly key: string }
  | { readonly type: "getMany"; readonly keys: string[] }
  | { readonly type: "count"; readonly range: Range }
  | {
      readonly type: "scan";
      readonly range: Range;
      readonly reverse: boolean;
      readonly keysOnly: boolean;
      readonly limit: number | undefined;
      /** The loop is left after this many rows. */
      readonly breaksAfter: number | undefined;
    }
  | { readonly type: "put"; readonly key: string; readonly value: string; readonly options?: object }
  | { readonly type: "delete"; readonly key: string }
  | { readonly type: "increment"; readonly key: string; readonly by: number; readonly ttlMs?: number }
  | { readonly type: "rename"; readonly from: string; readonly to: string; readonly overwrite: boolean }
  | { readonly type: "swap" }
  | { readonly type: "deleteRange"; readonly range: Range };

/** A step, with what the function has got from it. */
export interface Done {
  readonly step: Step;
  result?: unknown;
  /** A read that has failed shows nothing. */
  isAnswered: boolean;
}

export const isWrite = ({ type }: Step) => !["get", "getMany", "count", "scan"].includes(type);

/** These keys lie among the others, but have values of their own kind. */
const [counterKeys, typedKeys] = [
  ["a/1n", "b/n"],
  ["b/t1", "b/t2"],
];
export const compoundKeys = [...counterKeys, ...typedKeys];
const Typed = z.object({ name: z.string() });

/** Values begin with a unique name. Some have padding, so that scans take several pages. */
export const nameOf = (value: string | undefined) => value?.split(" ", 1)[0] ?? null;

function drawRange(prng: Prng, keys: readonly string[]): Range {
  const [start, end] = [prng.pick(keys), prng.pick(keys)].sort();
  const prefix = start.slice(0, prng.int(0, start.length));
  return prng.pick([
    { prefix },
    { prefix },
    { start, end },
    { start },
    { end },
    { prefix, end },
    { start: end, end: start },
  ]);
}

export function drawRead(prng: Prng, keys: readonly string[]): Step {
  const type = prng.pick(["get", "get", "getMany", "count", "scan", "scan"] as const);
  if (type === "get") return { type, key: prng.pick(keys) };
  if (type === "getMany")
    return { type, keys: Array.from({ length: prng.int(0, 3) }, () => prng.pick(keys)) };
  const range = drawRange(prng, keys);
  if (type === "count") return { type, range };
  const few = () => (prng.chance(1, 3) ? prng.int(1, 4) : undefined);
  return {
    type,
    range,
    reverse: prng.chance(1, 2),
    keysOnly: prng.chance(1, 4),
    limit: few(),
    breaksAfter: few(),
  };
}

export function drawWrite(prng: Prng, keys: readonly string[], value: string, options?: object): Step {
  if (prng.chance(1, 10)) return { type: "deleteRange", range: drawRange(prng, keys) };
  const key = prng.pick(keys);
  return prng.chance(1, 4) ? { type: "delete", key } : { type: "put", key, value, options };
}

/** A step with a counter, a rename or a typed key. Some read before they write, so no other step may run meanwhile. */
export function drawCompound(prng: Prng, keys: readonly string[], name: string): Step {
  const [counter, typed] = [prng.pick(counterKeys), prng.pick(typedKeys)];
  const increment = { type: "increment", key: counter, by: prng.int(0, 9) - 3 } as const;
  return prng.pick<Step>([
    increment,
    increment,
    { ...increment, ttlMs: 60_000 },
    { type: "put", key: counter, value: `${prng.int(0, 99)}` },
    { type: "delete", key: counter },
    { type: "rename", from: prng.pick(keys), to: prng.pick(keys), overwrite: prng.chance(1, 2) },
    { type: "rename", from: counterKeys[0], to: counterKeys[1], overwrite: true },
    { type: "put", key: typed, value: JSON.stringify({ name }) },
    { type: "put", key: typed, value: JSON.stringify({ name, newer: name }) },
    { type: "swap" },
    { type: "swap" },
  ]);
}

/** Swaps the values of two typed keys with `modify`, which must move their unknown fields too. */
async function swap(tx: ActiveTransaction, space: KeySpace): Promise<void> {
  const view = tx.collection(space.collection("", Typed));
  if ((await tx.getMany(typedKeys)).includes(undefined)) return;
  const values = [];
  for (const key of typedKeys) await view.modify(key, (value) => void values.push(value));
  for (const [at, key] of typedKeys.entries())
    await view.modify(key, () => values[1 - at], { ttlMs: "none", lease: "none" });
}

/** `space` has the prefix of `tx`. */
export async function runStep(tx: ActiveTransaction, step: Step, space: KeySpace): Promise<unknown> {
  switch (step.type) {
    case "increment":
      return tx.increment(step.key, step.by, { ttlMs: step.ttlMs });
    case "rename":
      return tx.rename(step.from, step.to, { overwrite: step.overwrite });
    case "swap":
      return swap(tx, space);
    case "get":
      return nameOf(await tx.get(step.key));
    case "getMany":
      return (await tx.getMany(step.keys)).map((record) => nameOf(record?.valueText));
    case "count":
      return tx.count(step.range);
    case "scan": {
      const { range, reverse, keysOnly, limit, breaksAfter } = step;
      const rows = [];
      for await (const { keyText, valueText } of tx.scan({ ...range, reverse, keysOnly, limit }))
        if (rows.push([keyText, nameOf(valueText)]) === breaksAfter) break;
      return rows;
    }
    case "put":
      return tx.put(step.key, step.value, { ttlMs: "none", lease: "none", ...step.options });
    case "delete":
      return tx.delete(step.key);
    default:
      return tx.deleteRange(step.range);
  }
}

/** Runs a step on the map, and returns its result. The keys are ASCII, so strings sort as their bytes do. */
export function modelStep(map: Map<string, string>, step: Step): unknown {
  if (step.type === "get") return map.get(step.key) ?? null;
  if (step.type === "getMany") return step.keys.map((key) => map.get(key) ?? null);
  if (step.type === "put") return void map.set(step.key, nameOf(step.value));
  if (step.type === "delete") return void map.delete(step.key);
  if (step.type === "increment") return void map.set(step.key, `${Number(map.get(step.key) ?? 0) + step.by}`);
  if (step.type === "rename") {
    const value = map.get(step.from);
    if (value === undefined || (map.has(step.to) && !step.overwrite)) return false;
    map.delete(step.from);
    map.set(step.to, value);
    return true;
  }
  if (step.type === "swap") {
    const values = typedKeys.map((key) => map.get(key));
    if (!values.includes(undefined))
      for (const [at, key] of typedKeys.entries()) map.set(key, values[1 - at]);
    return undefined;
  }
  const { prefix = "", start = "", end } = step.range;
  const keys = [...map.keys()]
    .filter((key) => key.startsWith(prefix) && key >= start && (end === undefined || key < end))
    .sort();
  if (step.type === "count") return keys.length;
  if (step.type === "deleteRange") return void keys.map((key) => map.delete(key));
  return (step.reverse ? keys.reverse() : keys)
    .slice(0, step.limit)
    .slice(0, step.breaksAfter)
    .map((key) => [key, step.keysOnly ? "" : map.get(key)]);
}

/** Returns the state after the steps, or the first read that has another result in `before`. */
export function replay(before: State, steps: readonly Done[]): { after?: State; difference?: string } {
  const after = new Map(before);
  for (const { step, result, isAnswered } of steps) {
    const [found, wanted] = [JSON.stringify(result), JSON.stringify(modelStep(after, step))];
    if (isAnswered && found !== wanted)
      return { difference: `${JSON.stringify(step)} gave ${found}, not ${wanted}` };
  }
  return { after };
}
