import { appendFileSync, closeSync, constants, openSync } from "node:fs";
import { KvraftError, messageOf } from "../../lib/error.ts";
import type { Context, Output } from "../context.ts";

const { O_APPEND, O_CREAT, O_NONBLOCK, O_WRONLY } = constants;

/**
 * Returns an output that writes to all of the setting `logTo`. Throws a KvraftError (CONFIG) for a file that takes nothing.
 */
export function logOutputOf(context: Context, targets: readonly string[]): Pick<Output, "write"> {
  const outputs = [...new Set(targets)].map((to) =>
    to === "stderr" || to === "stdout" ? context[to] : fileOutput(to, context),
  );
  return {
    write: (text) => {
      for (const output of outputs) output.write(text);
    },
  };
}

/** The file is opened for each line, so that it can be rotated. A line that it does not take goes to stderr. */
function fileOutput(path: string, { stderr }: Context): Pick<Output, "write"> {
  const append: Output["write"] = (text) => {
    const descriptor = openSync(path, O_APPEND | O_CREAT | O_NONBLOCK | O_WRONLY, 0o640);
    try {
      appendFileSync(descriptor, text);
    } finally {
      closeSync(descriptor);
    }
  };
  try {
    append("");
  } catch (error) {
    throw new KvraftError(
      "CONFIG",
      `Cannot log to "${path}": ${messageOf(error)}; choose a file that this user may write`,
    );
  }
  return {
    write: (text) => {
      try {
        append(text);
      } catch {
        stderr.write(text);
      }
    },
  };
}
