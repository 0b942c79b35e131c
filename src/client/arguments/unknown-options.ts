/** The options of each call. An unknown option is a TypeError, because the call would not do what the program asks for. */
import { suggest } from "../../config/suggest.ts";
import { shown } from "./given-options.ts";

export interface KnownOptions {
  /** The names that an error lists. */
  readonly listed: readonly string[];
  readonly accepted: ReadonlySet<string>;
}

function knows(listed: readonly string[], unlisted: readonly string[] = []): KnownOptions {
  return { listed, accepted: new Set([...listed, ...unlisted]) };
}

const call = ["timeoutMs", "signal"];
const read = [...call, "revision"];
const write = [...call, "whileHeld"];
const lifetime = ["ttlMs", "expires", "lease"];
const modifiedLifetime = [...lifetime, "ttlMsIfNew", "renewTtlMs"];
const bounds = ["prefix", "start", "end"];
const scan = [...bounds, "reverse", "limit"];
const stale = ["stale", "maxAgeMs"];
const watch = [...call, ...bounds, "key", "previous", "progress", "onDelay", "types"];
const cache = [...call, ...bounds, "maxBytes", "onDelay", "stale"];
const client = [
  "user",
  "password",
  "token",
  "usesCertificate",
  "timeoutMs",
  "clusterId",
  "pinned",
  "failFast",
  "tls",
  "env",
];
/** A change of a batch may be a spread of a scanned record or of a watch's event. */
const recordFields = ["value", "created", "modified", "count", "lease", "expires", "remainingMs"];
const readFields = [
  ...recordFields,
  "revision",
  "record",
  "previous",
  "timeMs",
  "user",
  "keyText",
  "valueText",
];

export const optionsOf = {
  none: knows([]),
  client: knows(client, ["guessesServers", "endsSoon", "readsStale"]),
  clusterLevel: knows([...client, "prefix", "openPrefix", "keyEncoding", "valueEncoding"], ["passive"]),
  call: knows(call),
  usage: knows([...call, "prefix", "depth", "onProgress"]),
  verify: knows([...call, "onProgress"]),
  detach: knows([...call, "force"]),
  promote: knows([...call, "force", "epoch"]),
  purge: knows([...call, "revision", "skipStandbys", "onStandbyWait", "onProgress"]),
  snapshot: knows(["fresh", "from"]),
  prefix: knows(["openPrefix"]),

  get: knows(read),
  getStale: knows([...call, "maxAgeMs"]),
  count: knows([...read, ...bounds, ...stale]),
  scan: knows([...read, ...scan, ...stale, "after", "keysOnly"]),
  versions: knows([...read, "limit", "authors"]),
  changes: knows([...read, ...bounds, "since", "limit", "maxKeys"]),
  watch: knows([...watch, "from", "authors"]),
  follow: knows(watch),
  cache: knows(cache),

  write: knows(write),
  put: knows([...write, ...lifetime]),
  increment: knows([...write, ...lifetime, "min", "max"]),
  modify: knows([...write, ...modifiedLifetime]),
  rename: knows([...write, ...lifetime, "renewTtlMs", "overwrite"]),
  deleteRange: knows([...write, "onRevision"]),
  batchPut: knows(["type", "key", "value", ...lifetime], readFields),
  batchDelete: knows(["type", "key"], readFields),

  register: knows([...call, "ttlMs", "onDelay"]),
  lease: knows([...write, "ttlMs"]),
  grant: knows([...write, "ttlMs", "id"]),
  lock: knows([...call, "ttlMs", "waitMs"]),

  collection: knows(["openPrefix", "storeAsGiven"]),
  collectionPut: knows([...write, ...lifetime, "replace"]),
  collectionScan: knows([...read, ...scan, ...stale, "after", "onInvalid"]),
  collectionWatch: knows([...watch, "from", "authors", "onInvalid"]),
  collectionCache: knows([...cache, "onInvalid"]),

  range: knows(bounds),
  rangeOperation: knows([...bounds, "after", "limit", "keysOnly"]),
  putOperation: knows([...lifetime, "returnsPrevious"]),
  deleteOperation: knows(["returnsPrevious"]),
  addOperation: knows(["min", "max"]),
  lifetime: knows(lifetime),

  transact: knows([...write, "onCommit"]),
  transactScan: knows([...scan, "after", "keysOnly"]),
  transactCollectionScan: knows([...scan, "after", "onInvalid"]),
  transactJsonPut: knows([...lifetime, "replace"]),
  transactModify: knows(modifiedLifetime),
  transactIncrement: knows(["min", "max", "ttlMs"]),
  transactRename: knows([...lifetime, "renewTtlMs", "overwrite"]),
} as const satisfies Record<string, KnownOptions>;

/** Throws TypeError for an unknown option, unless its value is undefined. `action` follows "Cannot". */
export function checkOptions(action: string, options: unknown, known: KnownOptions): void {
  if (options === undefined) return;
  if (typeof options !== "object") {
    const found = typeof options === "function" ? "a function" : shown(options);
    throw new TypeError(`Cannot ${action}: found ${found} in the place of the options; ${listOf(known)}`);
  }
  for (const name in options) {
    if (known.accepted.has(name) || (options as Record<string, unknown>)[name] === undefined) continue;
    const nearest = suggest(name, known.listed);
    const hint = nearest === undefined ? "" : ` (did you mean ${nearest}?)`;
    throw new TypeError(`Cannot ${action}: there is no option ${shown(name)}${hint}; ${listOf(known)}`);
  }
}

/** Returns a rejected promise where `checkOptions` throws. For calls that avoid the cost of `async`. */
export function refusalOf(action: string, options: unknown, known: KnownOptions): Promise<never> | undefined {
  try {
    checkOptions(action, options, known);
    return undefined;
  } catch (error) {
    return Promise.reject(error);
  }
}

function listOf({ listed }: KnownOptions): string {
  return listed.length === 0 ? "this call takes no options" : `the options are ${listed.join(", ")}`;
}
