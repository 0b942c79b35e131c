import type { IncrementOptions } from "../../client/call-options.ts";
import { KVError } from "../../client/kv-error.ts";
import { type Bytes, emptyBytes, fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import type { AddOperation } from "../../wire/transaction/add-operation.ts";
import { defineCommand, parsedFlag, usageError } from "../args.ts";
import type { Call, Client, Flag, Syntax } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { decodeArgument, jsonField, jsonLine } from "../output/output.ts";
import { withBriefClient } from "../with-client.ts";
import { parseTtl } from "./lifetime-flags.ts";

export const counterFlags = [
  { name: "min", value: "N", summary: "change nothing if the sum would be below N" },
  { name: "max", value: "N", summary: "change nothing if the sum would be above N" },
  {
    name: "ttl",
    value: "DURATION",
    summary: "delete the key after this time, unless it has a TTL or a lease",
  },
] as const satisfies readonly Flag[];

export const wantedInt64 = "a whole number of 64 bits";

export const incrementCommand = defineCommand({
  name: "increment",
  aliases: ["incr"],
  foreignNames: ["incrby", "decr", "decrby", "decrement", "inc", "counter"],
  summary: "Add a number to the value of a key, and print the sum",
  usage: "<key> [by]",
  argumentsMin: 1,
  argumentsMax: 2,
  takesBytes: true,
  keyArguments: 1,
  flags: counterFlags,
  details: [
    "Adds 1, or BY, which may be negative. A key that does not exist counts as 0. The value is a whole number of 64 bits",
    "(from -2^63 to 2^63 - 1), written in decimal digits.",
    "",
    "The key keeps its TTL and its lease. So with --ttl, a counter counts within a fixed window from its first increment.",
    "",
    "Exit status:",
    "  0  the sum is stored",
    "  1  the sum would be beyond --min, --max or 64 bits, or the value is no such number; nothing was changed",
  ].join("\n"),
  examples: [
    "kvraft increment visits",
    "kvraft increment stock -5 --min 0",
    "kvraft increment logins/alice --max 5 --ttl 1m",
  ],
  run: async (context, call): Promise<number> => {
    const { settings } = call;
    const { key, by, min, max, ttlMs } = additionIn(call, incrementCommand);
    const options = { min, max, ...(ttlMs !== undefined && { ttlMs }) };
    return withBriefClient(context, settings, async (client) => {
      const sum = `${await increment(client, key, by, options)}`;
      context.stdout.write(
        settings.format === "json"
          ? jsonLine({
              ...jsonField("key", key, settings.encoding),
              ...jsonField("value", toUtf8(sum), "bytes"),
            })
          : `${sum}\n`,
      );
      return exitStatus.done;
    });
  },
});

/**
 * Adds `by` to the key's value and returns the sum. If this fails because the stored number ends with a newline, as after
 * `echo 1 | kvraft put`, adds a hint to the error.
 */
async function increment(client: Client, key: Bytes, by: bigint, options: IncrementOptions): Promise<bigint> {
  try {
    return await client.increment(key, by, options);
  } catch (error) {
    if (!(error instanceof KVError && error.code === "ErrNotNumber")) throw error;
    const value = fromUtf8((await client.getBytes(key).catch(() => undefined)) ?? emptyBytes);
    if (!/^-?\d+\r?\n$/.test(value)) throw error;
    const hint =
      "the value ends with a newline; store the number without it, for example with kvraft put KEY NUMBER";
    throw new KVError(error.outcome, error.code, `${error.message}; ${hint}`);
  }
}

/** Returns the addition that the arguments of `increment` ask for. Throws a UsageError if one is not valid. */
export function additionIn(call: Call<"min" | "max" | "ttl">, command: Syntax): AddOperation {
  const [keyText, byText = "1"] = call.positionals;
  const key = decodeArgument(keyText!, call.settings.encoding, "key");
  const by = parseInt64(byText);
  if (by === undefined)
    throw usageError(
      `${command.name} found ${JSON.stringify(byText.toWellFormed())} as the number to add, wanted ${wantedInt64}`,
      command,
    );
  const min = parsedFlag(call, "min", command, wantedInt64, parseInt64);
  const max = parsedFlag(call, "max", command, wantedInt64, parseInt64);
  if (min !== undefined && max !== undefined && min > max)
    throw usageError(`--min is ${min}, which is above the --max of ${max}, so no sum is allowed`, command);
  const ttl = call.flags.get("ttl");
  return {
    type: "add",
    key,
    by,
    min,
    max,
    ttlMs: typeof ttl === "string" ? parseTtl(ttl, command) : undefined,
  };
}

/** Returns undefined unless the text is a signed 64-bit integer. */
export function parseInt64(text: string): bigint | undefined {
  const number = /^[+-]?\d{1,30}$/.test(text) ? BigInt(text.replace("+", "")) : undefined;
  return number !== undefined && BigInt.asIntN(64, number) === number ? number : undefined;
}
