import { usageError } from "./args.ts";
import type { Call, Command } from "./context.ts";

/**
 * Returns the folder path given with the flag `name`, without trailing slashes, or undefined if the flag is absent. Throws
 * a UsageError if the path is empty, or begins with a `~` that the shell did not expand.
 */
export function folderFlag(call: Call, name: string, command: Command): string | undefined {
  const folder = call.flags.get(name);
  if (typeof folder !== "string") return undefined;
  if (folder === "") throw usageError(`--${name} is "", must be a folder`, command);
  if (folder.startsWith("~"))
    throw usageError(
      `--${name} is ${JSON.stringify(folder)}: the shell has not expanded ~; write the whole path, or ./${folder} for a ` +
        "folder whose name begins with ~",
      command,
    );
  return folder.replace(/(?<=.)\/+$/, "");
}
