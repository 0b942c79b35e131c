import { globalFlags, parseCommandLine } from "../args.ts";
import type { Command, Context } from "../context.ts";
import { flagOf } from "../flag-tokens.ts";
import { runCall } from "./run-call.ts";

type Load = () => Promise<Command>;

const loadPut = async () => (await import("../kv/put.ts")).putKeyCommand;
const loadList = async () => (await import("../kv/list.ts")).listCommand;
const loadIncrement = async () => (await import("../kv/increment.ts")).incrementCommand;
const loadDelete = async () => (await import("../kv/delete.ts")).deleteCommand;

/**
 * The commands that scripts call in loops, so their startup time matters. Each is loaded without the other commands. It must
 * end by itself, use the process only through its `Context`, and not need the list of commands.
 */
export const shortCommands: ReadonlyMap<string, Load> = new Map<string, Load>([
  ["get", async () => (await import("../kv/get.ts")).getCommand],
  ["put", loadPut],
  ["set", loadPut],
  ["delete", loadDelete],
  ["del", loadDelete],
  ["rm", loadDelete],
  ["list", loadList],
  ["ls", loadList],
  ["increment", loadIncrement],
  ["incr", loadIncrement],
  ["cas", async () => (await import("../kv/cas.ts")).casCommand],
  ["version", async () => (await import("../manual/version.ts")).versionCommand],
]);

/**
 * If `args` are a correct call of a short command, returns a function that runs it. Help and usage errors need all commands,
 * so the result is undefined for them.
 */
export async function shortCallIn(
  args: readonly string[],
): Promise<((context: Context) => Promise<number>) | undefined> {
  const command = await shortCommands.get(afterGlobalFlags(args) ?? "")?.();
  if (command === undefined) return undefined;
  try {
    const parsed = parseCommandLine(args, [command]);
    if (parsed.kind !== "call") return undefined;
    return (context) => runCall(context, command, parsed.call, []);
  } catch {
    return undefined;
  }
}

/** Returns the first argument that is neither a global flag nor its value. */
function afterGlobalFlags(args: readonly string[]): string | undefined {
  for (let at = 0; at < args.length; at++) {
    const [word, inlineValue] = args[at]!.split("=", 2);
    const flag = flagOf(word, globalFlags);
    if (flag === undefined) return args[at];
    if (flag.value !== undefined && inlineValue === undefined) at++;
  }
  return undefined;
}
