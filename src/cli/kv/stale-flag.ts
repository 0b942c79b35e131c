/** The flag --stale, with which a command reads the data of one server, also without a majority. */
import type { GivenRange, StaleOptions } from "../../client/kv-client.ts";
import { hasCode } from "../../client/kv-error.ts";
import { lagText } from "../../lib/text.ts";
import { durationWithUnit, parsedFlag, usageError } from "../args.ts";
import { failWithReadableKeys } from "../auth/readable-keys.ts";
import type { Call, Client, Context, Flag, Syntax } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { tellError } from "../output/messages.ts";
import { withBriefClient } from "../with-client.ts";

export const staleFlag = {
  name: "stale",
  optionalValue: "AGE",
  summary: "read from any server, also without a majority",
} as const satisfies Flag;

export const staleDetails = [
  "With --stale, the answer comes from the first server that can be reached, also without a majority, and also from a",
  "standby without its source or a fenced cluster. The newest writes may be missing. stderr shows the age of the answer.",
  "With --stale=5s, the answer is at most 5 s old, or the command ends with status 1.",
];

/** Returns undefined without the flag. Throws a UsageError. */
export function staleOptionsOf(
  { flags }: Call<"stale" | "revision">,
  command: Syntax,
): Pick<StaleOptions, "maxAgeMs"> | undefined {
  const maxAgeMs = parsedFlag({ flags }, "stale", command, "an age with its unit, like 5s", (text) =>
    durationWithUnit(text),
  );
  if (maxAgeMs === undefined) return flags.has("stale") ? {} : undefined;
  if (flags.has("revision"))
    throw usageError("--revision reads data of any age; give --stale without an age", command);
  return { maxAgeMs };
}

export function describeAge(ageMs: number | undefined): string {
  if (ageMs === undefined) return "this answer is of unknown age";
  return `this answer is at most ${Math.ceil(ageMs)} ms${ageMs < 10_000 ? "" : ` (${lagText(ageMs)})`} old`;
}

/** Data that is too old is a negative answer, and no failure. */
export function statusIfTooOld(context: Context, error: unknown): number {
  if (!hasCode(error, "ErrStale")) throw error;
  tellError(context, error);
  return exitStatus.negative;
}

type Wanted = GivenRange & { readonly revision?: number };

/**
 * Runs a command that reads a range. With --stale, it first fixes the revision and prints how old that may be, so that this
 * note comes before the output and applies to all of it.
 */
export function withRange<Options extends Wanted>(
  context: Context,
  call: Call<"stale" | "revision">,
  command: Syntax,
  options: Options,
  run: (client: Client, options: Options & { readonly stale?: boolean }) => Promise<number>,
  open = withBriefClient,
): Promise<number> {
  const stale = staleOptionsOf(call, command);
  const read = async (client: Client): Promise<number> => {
    if (stale === undefined) return run(client, options);
    if (options.revision !== undefined) return run(client, { ...options, stale: true });
    const first = client.scan({ ...options, ...stale, stale: true, limit: 1, keysOnly: true });
    try {
      await first.toArray();
    } catch (error) {
      return statusIfTooOld(context, error);
    }
    context.stderr.write(`${describeAge(first.ageMs)}, and is of revision ${first.revision}\n`);
    return run(client, { ...options, stale: true, revision: first.revision });
  };
  return open(context, call.settings, (client) =>
    read(client).catch((error: unknown) => failWithReadableKeys(context, call.settings, client, error)),
  );
}
