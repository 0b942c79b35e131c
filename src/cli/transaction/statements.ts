import { lifetimeOf } from "../../client/arguments/given-lifetime.ts";
import { ambiguityOf } from "../../client/writes/ambiguous-conditions.ts";
import { operations } from "../../client/writes/operations.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { type KeyRange, rangeWithin } from "../../wire/key-range.ts";
import { noLease } from "../../wire/lease/lease-id.ts";
import { type Relation, relationBySign, type TxnComparison } from "../../wire/transaction/comparison.ts";
import type { TxnOperation } from "../../wire/transaction/transaction.ts";
import { usageError } from "../args.ts";
import type { Call, Flag, Syntax } from "../context.ts";
import { deleteCommand } from "../kv/delete.ts";
import { additionIn, counterFlags, incrementCommand, parseInt64, wantedInt64 } from "../kv/increment.ts";
import { lifetimeFlags, lifetimeIn, parseLeaseId, parseTtl } from "../kv/lifetime-flags.ts";
import { listCommand } from "../kv/list.ts";
import { putKeyCommand } from "../kv/put.ts";
import {
  allFlag,
  limitFlag,
  numberFlag,
  prefixFlag,
  prefixOrAll,
  type RangeFlagName,
  rangeFlags,
  rangeOfFlags,
  wholeNumber,
} from "../kv/range-flags.ts";
import { decodeArgument } from "../output/output.ts";

/** A transaction statement that begins with `if`, such as `if value alice = 100`. */
export interface Condition<Name extends string = never> extends Syntax {
  readonly kind: "condition";
  compare(call: Call<Name>): TxnComparison;
}

/** A transaction statement that reads or changes keys, such as `put alice 90`. */
export interface Action<Name extends string = never> extends Syntax {
  readonly kind: "action";
  operate(call: Call<Name>): TxnOperation;
}

/** A keyword that begins a branch of a transaction, or begins or ends a nested transaction. */
export interface Mark extends Syntax {
  readonly kind: "then" | "else" | "txn" | "end";
}

export type Statement = Condition | Action | Mark;

const rangeUsage = "<key> | --prefix P";

function condition(
  name: string,
  usage: string,
  argumentsMax: number,
  compare: (call: Call<RangeFlagName>, self: Condition) => TxnComparison,
): Condition {
  const self: Condition<RangeFlagName> = {
    kind: "condition",
    name: `if ${name}`,
    usage,
    flags: rangeFlags,
    takesBytes: true,
    // A range takes the place of the key.
    argumentsMin: argumentsMax - 1,
    argumentsMax,
    compare: (call) => compare(call, self),
  };
  return self;
}

const signs = "= | != | < | >";

export const conditions: readonly Condition[] = [
  ...(["value", "bytes"] as const).map((name) =>
    condition(name, `(${rangeUsage}) ${signs} <value>`, 3, (call, self) => {
      const { keys, relation, text } = comparisonOf(call, self);
      const operand = decodeArgument(text, call.settings.encoding, "value");
      const asked = { subject: "value", relation, keys, operand } as const;
      return name === "value" ? unambiguous(asked) : asked;
    }),
  ),
  condition("number", `(${rangeUsage}) ${signs} <number>`, 3, (call, self) => {
    const { keys, relation, text } = comparisonOf(call, self);
    const operand = parseInt64(text);
    if (operand !== undefined) return { subject: "number", relation, keys, operand };
    throw usageError(`${self.name} found ${shown(text)}, wanted ${wantedInt64}`, self);
  }),
  condition("keys", `--prefix P ${signs} <number>`, 3, (call, self) => {
    const { keys, relation, text } = comparisonOf(call, self);
    if (keys instanceof Uint8Array) throw usageError(`${self.name} found a key, but it counts a range`, self);
    return { subject: "keys", relation, keys, operand: wholeOperand(text, self) };
  }),
  ...(["created", "modified", "version", "count"] as const).map((name) =>
    condition(name, `(${rangeUsage}) ${signs} <number>`, 3, (call, self) => {
      const { keys, relation, text } = comparisonOf(call, self);
      const subject = name === "version" ? "count" : name;
      const asked = { subject, relation, keys, operand: wholeOperand(text, self) } as const;
      return name === "count" ? unambiguous(asked) : asked;
    }),
  ),
  condition("lease", `(${rangeUsage}) = | != (<id> | 0)`, 3, (call, self) => {
    const { keys, relation, text } = comparisonOf(call, self);
    return { subject: "lease", relation, keys, operand: text === "0" ? noLease : parseLeaseId(text, self) };
  }),
  condition("exists", rangeUsage, 1, (call, self) => {
    return { subject: "created", relation: "greater", keys: keysOf(call, self, 0), operand: 0 };
  }),
  condition("missing", rangeUsage, 1, (call, self) => {
    return { subject: "created", relation: "equal", keys: keysOf(call, self, 0), operand: 0 };
  }),
];

export const actions: readonly Action[] = [
  action("get", "<key>", 1, 1, [], (call) => ({ type: "get", key: keyOf(call) })),
  action(
    "list",
    "[prefix]",
    1,
    0,
    [
      ...rangeFlags,
      { name: "keys", summary: "return only the keys" },
      { name: "count", summary: "return only how many keys there are" },
      limitFlag,
    ],
    (call, self) => {
      const { flags, positionals } = call;
      const prefix =
        positionals.length === 0
          ? undefined
          : decodeArgument(positionals[0]!, call.settings.encoding, "prefix");
      const reads = flags.has("count") ? "count" : flags.has("keys") ? "keys" : "records";
      const limit = numberFlag(call, "limit", self) ?? 0;
      return { type: "range", range: rangeOfFlags(call, self, prefix), reads, limit };
    },
  ),
  action("put", "<key> <value>", 2, 2, lifetimeFlags, (call, self) => ({
    type: "put",
    key: keyOf(call),
    returnsPrevious: false,
    value: decodeArgument(call.positionals[1]!, call.settings.encoding, "value"),
    ...lifetimeOf(lifetimeIn(call, self)),
  })),
  action(
    "expire",
    "<key> <duration>",
    2,
    2,
    [],
    (call, self) => operations.expire(keyOf(call), parseTtl(call.positionals[1]!, self)).asked,
  ),
  action("persist", "<key>", 1, 1, [], (call) => operations.persist(keyOf(call)).asked),
  action("delete", `${rangeUsage} | --all`, 1, 0, [prefixFlag, allFlag], (call, self) => {
    const keys = keysToDelete(call, self);
    return keys instanceof Uint8Array
      ? { type: "delete", key: keys, returnsPrevious: false }
      : { type: "delete-range", range: keys, returnsPrevious: false };
  }),
  action("increment", "<key> [by]", 2, 1, counterFlags, additionIn),
];

function action<Name extends string = never>(
  name: string,
  usage: string,
  argumentsMax: number,
  argumentsMin: number,
  flags: readonly Flag<Name>[],
  operate: (call: Call<NoInfer<Name>>, self: Action) => TxnOperation,
): Action {
  const self: Action<Name> = {
    kind: "action",
    name,
    aliases:
      [putKeyCommand, listCommand, deleteCommand, incrementCommand].find((each) => each.name === name)
        ?.aliases ?? [],
    usage,
    argumentsMin,
    argumentsMax,
    flags,
    takesBytes: true,
    operate: (call) => operate(call, self),
  };
  return self;
}

const marks = (["then", "else", "txn", "end"] as const).map(
  (kind): Mark => ({ kind, name: kind, usage: "", argumentsMin: 0, argumentsMax: 0, flags: [] }),
);

/** All statements that `kvraft txn` accepts. */
export const statements: readonly Statement[] = [...conditions, ...actions, ...marks];

function keyOf({ positionals, settings }: Call): Bytes {
  return decodeArgument(positionals[0]!, settings.encoding, "key");
}

/**
 * Returns a statement's key argument, or the range given by flags such as --prefix. Throws unless exactly one of the two
 * is given. `others` is the number of arguments that follow the key.
 */
function keysOf(call: Call<RangeFlagName>, self: Syntax, others: number): Bytes | KeyRange {
  const hasRange = rangeFlags.some(({ name }) => call.flags.has(name));
  checkKeyOrRange(self, call.positionals.length > others, hasRange);
  return hasRange ? rangeOfFlags(call, self) : keyOf(call);
}

function checkKeyOrRange(self: Syntax, hasKey: boolean, hasRange: boolean): void {
  if (hasKey && hasRange)
    throw usageError(`${self.name} found a key and a range; give only one of them`, self);
  if (!hasKey && !hasRange) throw usageError(`${self.name} needs a key or a range`, self);
}

function keysToDelete(call: Call<"prefix" | "all">, self: Syntax): Bytes | KeyRange {
  const [hasKey, prefix] = [call.positionals.length > 0, prefixOrAll(call, self)];
  checkKeyOrRange(self, hasKey, prefix !== undefined);
  return hasKey ? keyOf(call) : rangeWithin(prefix, undefined, undefined);
}

function comparisonOf(
  call: Call<RangeFlagName>,
  self: Condition,
): { keys: Bytes | KeyRange; relation: Relation; text: string } {
  const keys = keysOf(call, self, 2);
  const [sign, text] = call.positionals.slice(-2);
  const relation = relationBySign.get(sign!);
  if (relation !== undefined) return { keys, relation, text: text! };
  throw usageError(`${self.name} found ${shown(sign!)}, wanted =, !=, < or >`, self);
}

function wholeOperand(text: string, self: Condition): number {
  const operand = wholeNumber(text);
  if (operand !== undefined) return operand;
  throw usageError(`${self.name} found ${shown(text)}, wanted a whole number from 0`, self);
}

function unambiguous(comparison: TxnComparison): TxnComparison {
  const problem = ambiguityOf(comparison, (form) => `"if ${form}"`);
  if (problem === undefined) return comparison;
  throw new KvraftError("USAGE", problem);
}

function shown(text: string): string {
  return JSON.stringify(text.toWellFormed());
}
