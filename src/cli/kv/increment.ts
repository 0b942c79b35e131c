import { KVError } from "../../client/kv-error.ts";
import { type Bytes, emptyBytes, fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import { usageError } from "../args.ts";
import type { Client, Command, Syntax } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { decodeArgument, jsonField, jsonLine } from "../output/output.ts";
import { withBriefClient } from "../with-client.ts";

export const incrementCommand: Command = {
  name: "increment",
  aliases: ["incr"],
  foreignNames: ["incrby", "decr", "decrby", "decrement", "inc", "counter"],
  summary: "Add a number to the value of a key, and print the sum",
  usage: "<key> [by]",
  argumentsMin: 1,
  argumentsMax: 2,
  takesBytes: true,
  keyArguments: 1,
  flags: [],
  details: [
    "Adds 1, or BY, which may be negative. A key that does not exist counts as 0. The value is a whole number of 64 bits",
    "(from -2^63 to 2^63 - 1), written in decimal digits.",
    "",
    "Exit status:",
    "  0  the sum is stored",
    "  1  the value is no such number, or the sum would be too large; nothing was changed",
  ].join("\n"),
  examples: ["kvraft increment visits", "kvraft increment stock -5"],
  run: async (context, call) => {
    const { settings, positionals } = call;
    const key = decodeArgument(positionals[0]!, settings.encoding, "key");
    const by = positionals[1] === undefined ? 1n : summandOf(positionals[1], incrementCommand);
    return withBriefClient(context, settings, async (client) => {
      const sum = `${await increment(client, key, by)}`;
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
};

/**
 * Adds `by` to the key's value and returns the sum. If this fails because the stored number ends with a newline, as after
 * `echo 1 | kvraft put`, adds a hint to the error.
 */
async function increment(client: Client, key: Bytes, by: bigint): Promise<bigint> {
  try {
    return await client.increment(key, by);
  } catch (error) {
    if (!(error instanceof KVError && error.code === "ErrNotNumber")) throw error;
    const value = fromUtf8((await client.getBytes(key).catch(() => undefined)) ?? emptyBytes);
    if (!/^-?\d+\r?\n$/.test(value)) throw error;
    const hint =
      "the value ends with a newline; store the number without it, for example with kvraft put KEY NUMBER";
    throw new KVError(error.outcome, error.code, `${error.message}; ${hint}`);
  }
}

/** Parses the `by` argument of `increment`. Throws a UsageError unless it is a signed 64-bit integer. */
export function summandOf(text: string, command: Syntax): bigint {
  const by = /^[+-]?\d{1,30}$/.test(text) ? BigInt(text.replace("+", "")) : undefined;
  if (by !== undefined && BigInt.asIntN(64, by) === by) return by;
  throw usageError(
    `${command.name} found ${JSON.stringify(text.toWellFormed())} as the number to add, wanted a whole number of 64 bits`,
    command,
  );
}
