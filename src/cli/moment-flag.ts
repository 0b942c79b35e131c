import { type GivenMoment, parseMoment } from "../config/moment.ts";
import { abridged } from "../lib/text.ts";
import { usageError } from "./args.ts";
import type { Call, Syntax } from "./context.ts";

/** Returns undefined without the flag. Throws a UsageError. `other` is a word that the command takes besides moments. */
export function momentFlag<Name extends string>(
  { flags }: Call<Name>,
  name: NoInfer<Name>,
  command: Syntax,
  other = "",
): GivenMoment | undefined {
  const text = flags.get(name)?.toString().trim();
  if (text === undefined) return undefined;
  const moment = parseMoment(text, Date.now(), other);
  if (typeof moment !== "string") return moment;
  throw usageError(`--${name} is ${JSON.stringify(abridged(text))}, ${moment}`, command);
}
