import { messageOf } from "../../lib/error.ts";
import { startOfText } from "../../lib/text.ts";
import { printableQuote } from "../../rpc/printable.ts";
import { shown } from "../arguments/given-options.ts";
import { KVError, type ValueIssue } from "../kv-error.ts";

/** A schema of Zod, Valibot, ArkType or any other library that follows https://standardschema.dev. */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly version: 1;
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type SchemaResult<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

const shownIssuesMax = 3;
const shownIssueLengthMax = 300;

export function checkSchema(given: StandardSchema | undefined): void {
  if (given === undefined || typeof given?.["~standard"]?.validate === "function") return;
  throw new TypeError(
    `Cannot use ${shown(given)} as a schema: expected a Standard Schema, as of Zod 3.24, Valibot 1, ArkType 2 or later`,
  );
}

/** Returns the schema's output for the value of `key`, or throws `NotValid`. `action` follows "Cannot". */
export function validated<Output>(
  schema: StandardSchema<unknown, Output>,
  value: unknown,
  action: string,
  key: string,
): Output {
  const result = resultOf(schema, value);
  if (!result.issues) return result.value;
  // Libraries return subclasses of Array, and issues that hold the whole input.
  const issues = Array.from(
    result.issues,
    ({ message, path = [] }): ValueIssue => ({
      message,
      path: Array.from(path, (step) => (typeof step === "object" ? step.key : step)),
    }),
  );
  const texts = issues
    .slice(0, shownIssuesMax)
    .map(({ message, path }) =>
      startOfText(
        path.length === 0 ? message : `${path.map(String).join(".")}: ${message}`,
        shownIssueLengthMax,
      ),
    );
  if (issues.length > texts.length) texts.push(`and ${issues.length - texts.length} more`);
  const text = `Cannot ${action} ${shown(key)}: the value does not match the schema (${texts.join("; ")})`;
  throw Object.assign(new KVError("refused", "NotValid", printableQuote(text)), { key, issues });
}

/** A transform may throw for a value that somebody has stored, so that counts as an issue of the value. */
export function resultOf<Output>(
  schema: StandardSchema<unknown, Output>,
  value: unknown,
): SchemaResult<Output> {
  try {
    const result = schema["~standard"].validate(value);
    if (!("then" in result)) return result;
    // Zod also returns a promise, which rejects, when a synchronous transform throws.
    result.catch(() => {});
    return {
      issues: [
        { message: "the schema has thrown or is asynchronous, and a collection needs a synchronous one" },
      ],
    };
  } catch (error) {
    return { issues: [{ message: messageOf(error) }] };
  }
}
