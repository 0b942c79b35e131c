/**
 * What a call does with an option that it does not know. If the call would give a wrong result without it, the option is a
 * trap, and a TypeError names the right one. Any other gets one warning: programs pass one object to several calls.
 */
import { suggest } from "../../config/suggest.ts";
import { warn } from "../../env/warn.ts";
import { shown } from "./given-options.ts";

interface Trap {
  /** Names that other clients use, in lower case and without `_` and `-`. */
  readonly foreign: RegExp;
  /** kvraft's own option names for this purpose. A misspelling of one of them also throws. */
  readonly own: readonly string[];
  readonly advice: string;
  /** If true, the name is a trap only with the value `true`. */
  readonly isSwitch?: boolean;
}

export interface KnownOptions {
  readonly names: ReadonlySet<string>;
  readonly traps: readonly Trap[];
  /** Unknown names that were found to be no trap, so that a call in a loop searches once. */
  readonly harmless: Set<string>;
  /** True for the changes of a batch. They are data, and their other fields get no warning. */
  readonly isData?: boolean;
  /** What to do instead of passing a function in the place of the options. */
  readonly functionHint?: string;
}

const trap = (foreign: RegExp, own: readonly string[], advice: string): Trap => ({ foreign, own, advice });

const ttlNames =
  /^(ttl|expir|lifetime|timetolive|maxage)|ttl(ms|s|sec|seconds)?$|^([ep]x(at)?|exp|exptime|seconds)$/;
const ttl = trap(ttlNames, ["ttlMs"], "use ttlMs, in milliseconds");
const lifetime = [
  trap(/^keepttl$/, [], 'use ttlMs: "keep"'),
  trap(/^([ep]xat|expires?at|expirationtime)$/, [], "use expires, in milliseconds since 1970"),
  trap(ttlNames, ["ttlMs", "expires"], "use ttlMs, in milliseconds, or expires, in milliseconds since 1970"),
  trap(/^(leaseid|ignorelease)$/, ["lease"], "use lease"),
];
/** For the calls that keep a key's TTL, and so refuse a number in `ttlMs`. */
const keptLifetime = lifetime.map((each) => ({
  ...each,
  advice: each.advice.replace("ttlMs,", "renewTtlMs,"),
}));
const modifiedLifetime = [
  trap(
    /^(renew|refresh|touch)|ifnew$/,
    ["ttlMsIfNew", "renewTtlMs"],
    "use ttlMsIfNew or renewTtlMs, in milliseconds",
  ),
  ...keptLifetime,
];
const conditionAdvice = "use putIfAbsent, compareAndSet, putIfRevision, or a transaction with if";
const conditions = [
  trap(
    /^(lock|fence|ifheld|whileheld)$/,
    ["whileHeld"],
    "give whileHeld to a write, or to client.transaction()",
  ),
  trap(/^(nx|xx|gt|lt|cas|condition|versionstamp|modrevision|prev(exist|value|index))$/, [], conditionAdvice),
  trap(/^(if|onlyif|unless|expected)/, [], conditionAdvice),
];
/** Refuses the option `revision` on a write. A batch's changes may have it, because they can come from watch events. */
const ifRevision = trap(/^revision$/, [], conditionAdvice);
const rangeNames = new RegExp(
  "^(gte?|lte?|from|to|min|max|begin|stop|after|before|match|pattern|glob|range|cursor|offset|skip|keys?|startswith" +
    "|(key)?prefix|(start|end|range)(key|at|after|before|start|end)?)$",
);
const range = trap(
  rangeNames,
  ["prefix", "start", "end"],
  "the range has prefix, start (included) and end (excluded)",
);
const paging = trap(
  /^(cursor|offset|skip|startafter)$/,
  ["after"],
  "use after, with the last key of the previous page",
);
const oneKey = {
  ...trap(/^(prefix|recurse|recursive)$/, [], "use scan({prefix}) or deleteRange({prefix})"),
  isSwitch: true,
};
const revision = trap(/^(rev|atrevision|asof|snapshot)$/, ["revision"], "use revision");
const limitNames = /^(limit|take|top|first|max(results|keys|count))$/;
const limit = trap(limitNames, ["limit"], "use limit");
const orderNames = /^(reverse|desc|descending|order|sort|direction)(by|order|target)?$/;
const previous = trap(/^(prevkv|previous)$/, ["returnsPrevious"], "use returnsPrevious");
const watchTraps = [
  trap(/^(recurse|recursive)$/, [], "use prefix"),
  trap(/^(prevkv|withprevious)$/, ["previous"], "use previous"),
  trap(/^(filters?|events|only)$/, ["types"], "use types"),
  { ...range, own: [...range.own, "key"], advice: "use key, or prefix, start and end" },
];
const startNames = /^(from|(start|from|after|since|wait)?(rev|revision|index)|since)$/;

const knows = (names: readonly string[], ...traps: readonly Trap[]): KnownOptions => ({
  names: new Set(names),
  traps,
  harmless: new Set(),
});
const call = ["timeoutMs", "signal"];
const read = [...call, "revision"];
const write = [...call, "whileHeld"];
const lives = ["ttlMs", "expires", "lease"];
const modifiedLives = [...lives, "ttlMsIfNew", "renewTtlMs"];
const bounds = ["prefix", "start", "end"];
const scan = [...read, ...bounds, "reverse", "limit", "keysOnly"];
const stale = ["stale", "maxAgeMs"];
const watch = [...call, ...bounds, "key", "previous", "progress", "onDelay", "types"];
const cache = [...call, ...bounds, "maxBytes", "onDelay", "stale"];
const cacheTraps = [
  trap(/^(max|limit|maxsize|bytesmax)$/, ["maxBytes"], "use maxBytes"),
  trap(/^(onchange|onupdate|listener)$/, [], "call onChange of the cache"),
  range,
];
const login = ["user", "password", "token", "usesCertificate"];
const noLimit = trap(limitNames, ["limit"], "it deletes the whole range, so give start and end");

const put = knows([...write, ...lives], ...lifetime, ...conditions, ifRevision);
const counterBounds = trap(/^(min|max|floor|ceiling|limit|bounds?$|cap$)/, [], "use min and max");
const rangeComesFirst = { ...range, advice: "give prefix, start and end in the first argument" };
const oneRevision = trap(
  /^(rev(ision)?|atrevision|asof|snapshot|stale|maxagems)$/,
  [],
  "a transaction reads at one revision of its own; use the client for other reads",
);
const inTransaction = [
  trap(/^(lock|fence|ifheld|whileheld)$/, ["whileHeld"], "give whileHeld to client.transact"),
  ...[...conditions, ifRevision].map((each) => ({
    ...each,
    advice: "read the key with tx, and test it in the function",
  })),
];

/** The options of each kind of call. */
export const optionsOf = {
  client: knows([
    ...login,
    "timeoutMs",
    "clusterId",
    "pinned",
    "failFast",
    "guessesServers",
    "endsSoon",
    "readsStale",
    "tls",
    "env",
  ]),
  call: knows(call),
  usage: knows([...call, "prefix", "depth", "onProgress"]),
  verify: knows([...call, "onProgress"]),
  detach: knows([...call, "force"], trap(/^(isforced|forced)$/, ["force"], "use force")),
  promote: knows(
    [...call, "force", "epoch"],
    trap(/^(isforced|forced)$/, ["force"], "use force"),
    trap(/^(abort|dryrun)$/, [], "call standby.abort or standby.plan"),
  ),
  get: knows(read, revision, oneKey),
  getStale: knows(
    [...call, "maxAgeMs"],
    trap(/^max(age|stale)/, ["maxAgeMs"], "use maxAgeMs"),
    trap(/^rev(ision)?$/, [], "use get"),
    oneKey,
  ),
  count: knows([...read, ...bounds, ...stale], revision, range),
  scan: knows(
    [...scan, ...stale, "after"],
    revision,
    paging,
    range,
    limit,
    trap(orderNames, ["reverse"], "use reverse"),
  ),
  versions: knows([...read, "limit", "authors"], revision, limit),
  changes: knows(
    [...read, ...bounds, "since", "limit", "maxKeys"],
    revision,
    limit,
    trap(/^(from|after)$/, ["since"], "use since"),
    range,
  ),
  put,
  increment: knows([...put.names, "min", "max"], ...put.traps, counterBounds),
  collectionPut: { ...put, names: new Set([...put.names, "replace"]) },
  modify: knows([...write, ...modifiedLives], ...modifiedLifetime, ...conditions, ifRevision),
  prefix: knows(["openPrefix"]),
  transaction: { ...put, functionHint: "to run a function as a transaction, use client.transact" },
  rename: knows(
    [...write, ...lives, "renewTtlMs", "overwrite"],
    trap(/^(force|replace)$/, ["overwrite"], "use overwrite"),
    ...keptLifetime,
    ...conditions,
  ),
  write: knows(write, ...conditions),
  delete: knows(write, ...conditions, ifRevision, oneKey),
  deleteRange: knows([...write, "onRevision"], ...conditions, noLimit, rangeComesFirst),
  compact: knows(
    call,
    trap(/^whileheld$/, [], "a compaction cannot depend on a lock"),
    trap(/^purge$/, [], "use client.purge"),
  ),
  purge: knows([...call, "revision", "skipStandbys", "onStandbyWait", "onProgress"]),
  snapshot: knows(["fresh", "from"]),
  watch: knows([...watch, "from", "authors"], trap(startNames, ["from"], "use from"), ...watchTraps),
  // The options of `scan` apply to the keys that exist at the start.
  follow: knows([...watch, ...scan], trap(startNames, ["from"], "use watch with from"), ...watchTraps),
  collectionCache: knows([...cache, "onInvalid"], ...cacheTraps),
  register: knows(
    [...call, "ttlMs", "onDelay"],
    ttl,
    trap(/^lease(id)?$/, [], "a registration has its own lease"),
    ...conditions,
  ),
  cache: knows(cache, ...cacheTraps),
  lease: knows([...write, "ttlMs"], ttl),
  grant: knows([...write, "ttlMs", "id"], ttl),
  lock: knows(
    [...call, "ttlMs", "waitMs"],
    ttl,
    trap(/^(wait|timeout|acquiretimeout)/, ["waitMs"], "use waitMs, in milliseconds"),
  ),
  range: knows(bounds, range),
  rangeToDelete: knows(bounds, range, noLimit, ...conditions),
  rangeOperation: knows(
    [...bounds, "after", "limit", "keysOnly"],
    range,
    limit,
    trap(orderNames, [], "use scan with reverse"),
    trap(/^rev(ision)?$/, [], "use scan with revision"),
  ),
  putOperation: knows([...lives, "returnsPrevious"], ...lifetime, ...conditions, previous),
  touchOperation: knows(lives, ...lifetime, ...conditions),
  deleteOperation: knows(["returnsPrevious"], ...conditions, previous, oneKey),
  addOperation: knows(
    ["min", "max"],
    counterBounds,
    trap(ttlNames, ["ttlMs", "lease"], "give ttlMs to client.transaction(), or add operations.expire"),
    ...conditions,
  ),
  transact: knows(
    [...write, "onCommit"],
    trap(ttlNames, lives, "give ttlMs, expires or lease to tx.put"),
    trap(/^lease(id)?$/, [], "give lease to tx.put"),
    oneRevision,
    ...conditions,
  ),
  transactGet: knows([], oneRevision, oneKey),
  transactCount: knows(bounds, oneRevision, range),
  transactScan: knows(
    [...bounds, "after", "reverse", "limit", "keysOnly"],
    oneRevision,
    paging,
    range,
    limit,
    trap(orderNames, ["reverse"], "use reverse"),
  ),
  transactPut: knows(lives, ...lifetime, ...inTransaction),
  transactJsonPut: knows([...lives, "replace"], ...lifetime, ...inTransaction),
  transactModify: knows(modifiedLives, ...modifiedLifetime, ...inTransaction),
  transactIncrement: knows(
    ["min", "max", "ttlMs"],
    counterBounds,
    ttl,
    trap(/^lease(id)?$/, [], "a counter in a transaction takes only ttlMs"),
    ...inTransaction,
  ),
  transactRename: knows(
    [...lives, "renewTtlMs", "overwrite"],
    trap(/^(force|replace)$/, ["overwrite"], "use overwrite"),
    ...keptLifetime,
    ...inTransaction,
  ),
  transactDelete: knows([], ...inTransaction, oneKey),
  transactDeleteRange: knows([], ...inTransaction, noLimit, rangeComesFirst),
  batchPut: { ...knows(["type", "key", "value", ...lives], ...lifetime, ...conditions), isData: true },
  batchDelete: { ...knows(["type", "key"], ...conditions, oneKey), isData: true },
} as const satisfies Record<string, KnownOptions>;

const allNames = new Set(Object.values(optionsOf).flatMap(({ names }) => [...names]));
/** The names that have had their warning. */
const warned = new Set<string>();
/** Limits the sets of names, for programs that pass their data as options. */
const namesMax = 100;

/** Throws TypeError if `options` has a trap, and warns about other unknown options. `action` follows "Cannot". */
export function checkOptions(action: string, options: unknown, known: KnownOptions): void {
  if (typeof options === "object") {
    for (const name in options)
      if (!known.names.has(name))
        checkUnknown(action, name, (options as Record<string, unknown>)[name], known);
  } else if (options !== undefined) {
    const problem = `found ${typeof options === "function" ? "a function" : shown(options)} in the place of the options`;
    // `put(key, value, 30)` and `put(key, value, "EX", 30)` mean a lifetime in other clients.
    if (known.names.has("ttlMs") && typeof options !== "function")
      throw new TypeError(`Cannot ${action}: ${problem}; wanted an object, for example {ttlMs: 30000}`);
    const hint = typeof options === "function" && known.functionHint ? `; ${known.functionHint}` : "";
    warnOnce(hint, `kvraft ${problem} when it was asked to ${action}, and ignores it${hint}`);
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

function checkUnknown(action: string, name: string, value: unknown, known: KnownOptions): void {
  const { names, harmless } = known;
  if (value === undefined) return;
  if (value !== null && value !== false && !harmless.has(name)) {
    const found = trapOf(name, known.traps);
    if (found === undefined && harmless.size < namesMax) harmless.add(name);
    if (found !== undefined && (!found.isSwitch || value === true))
      throw new TypeError(`Cannot ${action}: there is no option ${shown(name)}; ${found.advice}`);
  }
  if (known.isData || warned.has(name)) return;
  const near = suggest(name, names);
  const hint =
    near === undefined ? `the options are ${[...names].join(", ") || "none"}` : `did you mean ${near}?`;
  warnOnce(name, `kvraft ignores the option ${shown(name)} when it is asked to ${action}; ${hint}`);
}

function trapOf(name: string, traps: readonly Trap[]): Trap | undefined {
  const folded = name.toLowerCase().replaceAll(/[-_]/g, "");
  const foreign = traps.find((each) => each.foreign.test(folded));
  // An option of another call is no misspelling.
  if (foreign !== undefined || allNames.has(name)) return foreign;
  const near = suggest(
    name,
    traps.flatMap(({ own }) => own),
  );
  return traps.find(({ own }) => near !== undefined && own.includes(near));
}

function warnOnce(name: string, text: string): void {
  if (warned.has(name) || warned.size === namesMax) return;
  warned.add(name);
  warn("KVRAFT_UNKNOWN_OPTION", text);
}
