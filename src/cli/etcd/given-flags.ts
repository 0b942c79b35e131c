import { type ListenUrl, parseListenUrl } from "../../address/listen-url.ts";
import { suggest } from "../../config/suggest.ts";
import { addAgain } from "../../lib/advice.ts";
import { KvraftError } from "../../lib/error.ts";
import { abridged } from "../../lib/text.ts";
import { etcdFlags, type ReadFlagName } from "./flag-table.ts";

export interface FlagValue {
  readonly text: string;
  /** The flag, the variable, or the line and key of the file, as messages name it. */
  readonly from: string;
  readonly isOfFile?: true;
}

/** The flags that select an action, such as printing the version, instead of configuring the server. */
const actions = ["version", "help", "h", "print-config"] as const;
/** The names that can be looked up. Only a configuration file can give `client-cert-allowed-cn`. */
export type EtcdFlagName = ReadFlagName | (typeof actions)[number] | "client-cert-allowed-cn";

const msOfUnit: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  ms: 1,
  s: 1e3,
  m: 6e4,
  h: 36e5,
};

/** The values of etcd's flags. An empty one counts as absent. Each reader throws a KvraftError (CONFIG) for a wrong one. */
export class GivenFlags {
  readonly values: ReadonlyMap<string, FlagValue>;

  constructor(values: Iterable<readonly [string, FlagValue]>) {
    this.values = new Map([...new Map(values)].filter(([, { text }]) => text !== ""));
  }

  text(name: EtcdFlagName): string | undefined {
    return this.values.get(name)?.text;
  }

  list(name: EtcdFlagName): string[] | undefined {
    const items = this.text(name)
      ?.split(",")
      .map((item) => item.trim())
      .filter(Boolean);
    return items?.length ? [...new Set(items)] : undefined;
  }

  boolean(name: EtcdFlagName): boolean | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    if (/^(1|t|true|y|yes|on)$/i.test(text)) return true;
    if (/^(0|f|false|n|no|off)$/i.test(text)) return false;
    throw this.wrong(name, "true or false");
  }

  /**
   * Reads a number as Go does, where a leading 0 means octal. Templates also write 8e+09 and 5.0, but 5.000 is ambiguous.
   */
  whole(name: EtcdFlagName, min = 0): number | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    const number = Number(text.replaceAll("_", "").replace(/^0(?=\d)/, "0o"));
    if (Number.isInteger(number) && number >= min && !/^\s*$|\.000$/.test(text)) return number;
    throw this.wrong(name, min > 0 ? `a whole number of at least ${min}` : "a whole number");
  }

  durationMs(name: EtcdFlagName): number | undefined {
    const value = this.values.get(name);
    if (value === undefined) return undefined;
    const ms = goDurationMs(value.isOfFile && /^\d+$/.test(value.text) ? `${value.text}ns` : value.text);
    if (ms === undefined) throw this.wrong(name, "a duration, such as 5s or 1h30m");
    return ms;
  }

  /** Returns what `meanings` has for the value. */
  word<Meaning>(name: EtcdFlagName, meanings: Readonly<Record<string, Meaning>>): Meaning | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    const found = Object.entries(meanings).find(([word]) => word.toLowerCase() === text.toLowerCase());
    if (found === undefined) throw this.wrong(name, `one of ${Object.keys(meanings).join(", ")}`);
    return found[1];
  }

  urls(name: EtcdFlagName): ListenUrl[] | undefined {
    return this.list(name)?.map((text) => {
      const url = parseListenUrl(text);
      if (url === undefined)
        throw this.wrong(name, "URLs with a port and without a path, such as https://10.0.0.7:2379");
      return url;
    });
  }

  nameOf(name: EtcdFlagName): string {
    return this.values.get(name)?.from ?? `--${name}`;
  }

  wrong(name: EtcdFlagName, wanted: string): KvraftError {
    const text = this.text(name);
    const found = text === undefined ? "nothing" : JSON.stringify(abridged(text, 300));
    return new KvraftError("CONFIG", `${this.nameOf(name)}: found ${found}; wanted ${wanted}`);
  }
}

export function goDurationMs(text: string): number | undefined {
  if (text === "0") return 0;
  const parts = [...text.matchAll(/(\d+(?:\.\d*)?|\.\d+)(ns|us|µs|ms|s|m|h)/gy)];
  if (text === "" || parts.map(([part]) => part).join("") !== text) return undefined;
  return Math.round(parts.reduce((sum, [, number, unit]) => sum + Number(number) * msOfUnit[unit!]!, 0));
}

/** Parses by the rules of Go: one dash or two, and a boolean takes a value only after `=`. The last value counts. */
export function flagsOfArguments(args: readonly string[]): Map<string, FlagValue> {
  const values = new Map<string, FlagValue>();
  for (let at = 0; at < args.length; at++) {
    const word = args[at]!;
    if (word === "--" && at === args.length - 1) break;
    const [, name, inline] = /^--?([^-=][^=]*)(?:=(.*))?$/s.exec(word) ?? [];
    if (name === undefined) throw noFlag(word);
    const flag = actions.some((each) => each === name) ? { name, isBoolean: true } : etcdFlags.get(name);
    if (flag === undefined) {
      // Messages about a corrupt directory advise this flag of `kvraft server`.
      if (name === "join")
        throw new KvraftError(
          "USAGE",
          `Cannot start: etcd has no --join; move the directory "member" out of --data-dir, ${addAgain}`,
        );
      const near = suggest(name, [...etcdFlags.keys(), ...actions]);
      const advice = near === undefined ? "remove it" : `did you mean --${near}?`;
      throw new KvraftError(
        "USAGE",
        `Cannot start: etcd 3.5 to 3.7 have no flag --${abridged(name)}; ${advice}`,
      );
    }
    const text = inline ?? (flag.isBoolean ? "true" : args[++at]);
    // An empty boolean must not pass for "off": it may be `--client-cert-auth=$UNSET`.
    if (text === undefined || (text === "" && flag.isBoolean))
      throw new KvraftError("USAGE", `Cannot start: --${name} needs a value`);
    values.set(flag.name, { text, from: `--${name}` });
  }
  return values;
}

function noFlag(word: string): KvraftError {
  const advice = ["gateway", "grpc-proxy"].includes(word)
    ? "run this command with etcd's own binary"
    : "write --flag=value, also for true and false";
  return new KvraftError("USAGE", `Cannot start: ${JSON.stringify(abridged(word))} is no flag; ${advice}`);
}

/** Returns the flags that `ETCD_*` variables give, and the names of those variables that are no flags. */
export function flagsOfVariables(environment: Readonly<Record<string, string | undefined>>): {
  readonly values: Map<string, FlagValue>;
  readonly unknown: readonly string[];
} {
  const values = new Map<string, FlagValue>();
  const unknown: string[] = [];
  for (const [from, text] of Object.entries(environment)) {
    if (!from.startsWith("ETCD_") || !text) continue;
    const flag = etcdFlags.get(from.slice("ETCD_".length).toLowerCase().replaceAll("_", "-"));
    if (flag === undefined || from !== from.toUpperCase()) unknown.push(from);
    else values.set(flag.name, { text, from });
  }
  return { values, unknown };
}
