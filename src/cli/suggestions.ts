/** What the command line suggests for a mistyped word, and for the words of etcdctl and redis-cli. */
import { isTypo, suggest } from "../config/suggest.ts";
import type { Syntax } from "./context.ts";

/** These commands lose data or access. A merely similar word, such as `cert renew`, must not lead to one. */
export const destructiveCommands: ReadonlySet<string> = new Set([
  "delete",
  "compact",
  "undo",
  "rollback",
  "import",
  "expire",
  "form",
  "lease revoke",
  "member remove",
  "member replace",
  "standby promote",
  "standby detach",
  "upgrade finalize",
  "user delete",
  "user revoke",
  "role delete",
  "role revoke",
  "auth disable",
  "auth reset",
  "auth revoke-tokens",
  "cert revoke",
  "snapshot restore",
]);

const needsNoDefragmentation =
  'kvraft frees disk space by itself; "du" shows what takes the space, and "compact --purge" frees it at once';

/** Commands of other tools that have no counterpart. */
const foreignAdvice: ReadonlyMap<string, string> = new Map([
  ["defrag", needsNoDefragmentation],
  ["vacuum", needsNoDefragmentation],
  ["gc", needsNoDefragmentation],
]);

/** For a flag of another tool, what to write in its place. */
export const foreignFlags: ReadonlyMap<string, string> = new Map([
  ["w", "-o json"],
  ["write-out", "-o json"],
  ["command-timeout", "--timeout"],
  ["dial-timeout", "--timeout"],
  ["keys-only", '"list --keys"'],
  ["count-only", '"list --count"'],
  ["from-key", '"list --start KEY"'],
  ["print-value-only", "to leave it out"],
]);

const endpoint = ["endpoint", "endpoints"] as const;

/** The commands that only read, with the flags of etcdctl that each accepts for one of its own. */
export const etcdctlFlags: ReadonlyMap<string, ReadonlyMap<string, string>> = new Map<
  string,
  Map<string, string>
>([
  ["get", new Map([endpoint, ["rev", "revision"]])],
  ["list", new Map([endpoint, ["rev", "revision"]])],
  ["watch", new Map([endpoint, ["rev", "from"]])],
  ...["history", "ttl", "status", "health", "member list", "lease list", "lease show"].map(
    (name) => [name, new Map([endpoint])] as const,
  ),
]);

/** Returns the flags of `put` for the options of Redis's SET, such as `EX 10`. Undefined if `words` are anything else. */
export function flagsForSetOptions(words: readonly string[]): string | undefined {
  const options = words.join(" ").toUpperCase();
  if (!/^(NX |[EP]X \d+ )+$/.test(`${options} `)) return undefined;
  return options
    .replace("NX", "--if-absent")
    .replace(/EX (\d+)/, "--ttl $1s")
    .replace(/PX (\d+)/, "--ttl $1ms");
}

/** Returns the end of the message about an unknown command. `group` has the commands that begin with the first word. */
export function hintForCommand(
  words: readonly string[],
  group: readonly Syntax[],
  commands: readonly Syntax[],
): string {
  const [first = "", second = ""] = words.slice(0, 2).map((word) => word.toLowerCase());
  const advice = foreignAdvice.get(first);
  if (advice !== undefined) return `; ${advice}`;
  const knownAs = (name: string): string[] =>
    commands
      .filter(({ aliases = [], foreignNames = [] }) => [...aliases, ...foreignNames].includes(name))
      .map((command) => command.name);
  const similar =
    group.length > 0 ? similarName(`${first} `, second, group) : similarName("", first, commands);
  const names = [knownAs(`${first} ${second}`), knownAs(first), similar].find(({ length }) => length > 0);
  return names === undefined
    ? ""
    : `; did you mean ${names.map((name) => JSON.stringify(name)).join(" or ")}?`;
}

/** Compares `word` with the word that follows `start` in the name of each command. */
function similarName(start: string, word: string, commands: readonly Syntax[]): string[] {
  const candidates = commands
    .map(({ name }) => name.slice(start.length).split(" ")[0]!)
    .filter((candidate) => !destructiveCommands.has(start + candidate) || isTypo(word, candidate));
  const near = suggest(word, candidates);
  return near === undefined ? [] : [start + near];
}
