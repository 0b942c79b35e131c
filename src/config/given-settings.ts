/**
 * Settings of a server that come from flags and environment variables. A flag overrides a variable, and a variable
 * overrides the file. The name of a variable follows from the path of its setting:
 *
 *     variable = "KVRAFT_" + path in capitals, with "_" between the parts
 *
 * Example: `dataDir` is KVRAFT_DATADIR, `limits.keyBytes` is KVRAFT_LIMITS_KEYBYTES, `servers[0].port` is
 * KVRAFT_SERVERS_0_PORT. A list is written as in a file: KVRAFT_SERVERS='[{ip: 10.0.0.1, port: 5001}]'.
 */
import { suggest } from "./suggest.ts";

/** The value of a setting, and the name of the flag or variable that it comes from. */
export interface GivenSetting {
  readonly text: string;
  readonly from: string;
}

/** A setting as `kvraft config show` prints it. `source` is a flag, a variable, `file:line`, or "the default". */
export interface UsedSetting {
  readonly setting: string;
  readonly value: string | null;
  readonly source: string;
}

const prefix = "KVRAFT_";
/** Environment variables that only client commands read. `kvraft server` ignores them. */
export const clientVariables: readonly string[] = [
  "KVRAFT_URL",
  "KVRAFT_ENDPOINTS",
  "KVRAFT_HISTFILE",
  "KVRAFT_USER",
  "KVRAFT_PASSWORD",
  "KVRAFT_PASSWORD_FILE",
  "KVRAFT_CACERT",
  "KVRAFT_CERT",
  "KVRAFT_KEY_FILE",
  "KVRAFT_INSECURE_SKIP_VERIFY",
];
/**
 * Environment variables that `kvraft lock`, `elect` and `watch` set for their child process. The child may be kvraft itself,
 * which must not report these variables as unknown settings.
 */
const passedVariables: readonly string[] = ["KEY", "FENCE", "LEASE", "TYPE", "REVISION"].map(
  (name) => prefix + name,
);

export class GivenSettings {
  /** The name of this machine, for `me: hostname`. */
  readonly hostName: string;
  /** Returns the addresses of this machine, for `me: hostname` in a list of IP addresses. */
  readonly ownIps: () => readonly string[];
  /** The home directory, for paths such as `~/data`. Empty if it is not known. */
  readonly homeDir: string;
  /** The memory that the server may use, from which some defaults follow. */
  readonly memoryBytes: number;
  /** The names of the OTEL_* variables that are set. */
  readonly otelVariables: readonly string[];
  /** The values of the flags. The key is the path of the setting, such as `me` for the flag `--me`. */
  readonly #flags: ReadonlyMap<string, string>;
  readonly #variables = new Map<string, string>();
  readonly #emptyVariables = new Set<string>();
  /** The names of all environment variables that `find()` has looked up, set or not. These are the valid variable names. */
  readonly #known = new Set<string>();
  readonly #used = new Map<string, UsedSetting>();

  constructor(
    environment: Readonly<Record<string, string | undefined>>,
    flags: ReadonlyMap<string, string> = new Map(),
    hostName = "",
    homeDir = "",
    memoryBytes = Infinity,
    ownIps: () => readonly string[] = () => [],
  ) {
    this.ownIps = ownIps;
    this.memoryBytes = memoryBytes;
    this.hostName = hostName;
    this.homeDir = homeDir;
    this.#flags = flags;
    this.otelVariables = Object.keys(environment).filter(
      (name) => name.startsWith("OTEL_") && environment[name],
    );
    // Unless empty-settings.ts refuses it, an empty variable counts as absent: `VARIABLE= command` clears one in a shell.
    for (const [name, text] of Object.entries(environment))
      if (text === "") this.#emptyVariables.add(name);
      else if (name.startsWith(prefix) && text !== undefined) this.#variables.set(name, text);
  }

  /** Whether the variable of a setting is set to the empty text. */
  isEmpty(path: string): boolean {
    return this.#emptyVariables.has(variableOf(path));
  }

  /** Whether KVRAFT_SERVERS is set, which lets a server start without a configuration file. */
  get hasServers(): boolean {
    return this.#variables.has(variableOf("servers"));
  }

  /**
   * The settings read so far, for `kvraft config show`. Lists single values such as `limits.keyBytes`, but not whole
   * sections or lists such as `limits`.
   */
  get used(): UsedSetting[] {
    const paths = [...this.#used.keys()];
    const hasParts = (whole: string) =>
      paths.some((path) => path.startsWith(`${whole}.`) || path.startsWith(`${whole}[`));
    return [...this.#used.values()].filter(({ setting }) => !hasParts(setting));
  }

  /**
   * Records a setting's value and source for `kvraft config show`. A `value` of null means "not set", and never replaces a
   * value that is already recorded.
   */
  record(setting: string, value: string | null, source = "the default"): void {
    if (value !== null || !this.#used.has(setting)) this.#used.set(setting, { setting, value, source });
  }

  find(path: string): GivenSetting | undefined {
    const name = variableOf(path);
    this.#known.add(name);
    const flag = this.#flags.get(path);
    if (flag !== undefined) return { text: flag, from: flagOf(path) };
    const text = this.#variables.get(name);
    return text === undefined ? undefined : { text, from: name };
  }

  /**
   * The names of the variables whose values are not valid UTF-8. The runtime has replaced their invalid bytes by
   * U+FFFD.
   */
  get garbled(): string[] {
    return [...this.#variables].filter(([, text]) => text.includes("\ufffd")).map(([name]) => name);
  }

  /**
   * Returns the KVRAFT_* variables that match no setting. `near` is the name that the user probably meant.
   * Call this only after the whole configuration has been read: this class knows a valid name only after `find` has looked
   * it up.
   */
  unknown(): { readonly name: string; readonly near: string | undefined }[] {
    const known = [...this.#known];
    return [...this.#variables.keys()]
      .filter(
        (name) =>
          !this.#known.has(name) && !clientVariables.includes(name) && !passedVariables.includes(name),
      )
      .map((name) => ({ name, near: nearest(name, known) }));
  }
}

/** Returns the flag for a setting, such as `--log-level` for `logLevel`. */
function flagOf(path: string): string {
  return `--${path.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

export function variableOf(path: string): string {
  return prefix + path.toUpperCase().replaceAll(/[.[]/g, "_").replaceAll("]", "");
}

/**
 * Returns the environment variables whose names are probably misspellings of one of `clientVariables`, such as
 * KVRAFT_ENDPOINTS. `near` is the correct name.
 */
export function misspeltClientVariables(
  environment: Readonly<Record<string, string | undefined>>,
): { readonly name: string; readonly near: string }[] {
  return Object.keys(environment).flatMap((name) => {
    if (!name.startsWith(prefix) || clientVariables.includes(name) || passedVariables.includes(name))
      return [];
    const near = nearest(name, clientVariables);
    return near === undefined ? [] : { name, near };
  });
}

/**
 * Returns the known name that is most similar to `name`, or undefined when none is similar enough. Compares the names
 * without the prefix KVRAFT_, which they all have.
 */
function nearest(name: string, known: readonly string[]): string | undefined {
  const near = suggest(
    name.slice(prefix.length),
    known.map((each) => each.slice(prefix.length)),
  );
  return near && prefix + near;
}
