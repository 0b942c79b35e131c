import { usageError } from "./args.ts";
import type { Call, Command } from "./context.ts";

/**
 * Returns the directory path given with the flag `name`, without trailing slashes, or undefined if the flag is absent.
 * Throws a UsageError if the path is empty, or begins with a `~` that the shell did not expand.
 */
export function directoryFlag<Name extends string>(
  call: Call<Name>,
  name: NoInfer<Name>,
  command: Command,
): string | undefined {
  const directory = call.flags.get(name);
  if (typeof directory !== "string") return undefined;
  if (directory === "") throw usageError(`--${name} is "", must be a directory`, command);
  if (directory.startsWith("~"))
    throw usageError(
      `--${name} is ${JSON.stringify(directory)}: the shell has not expanded ~; write the full path, ` +
        `or ./${directory} for a ` +
        "directory whose name begins with ~",
      command,
    );
  return directory.replace(/(?<=.)\/+$/, "");
}
