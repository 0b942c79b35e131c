/** What members tell each other and their clients about their load. It travels as JSON, with names as hexadecimal digits. */

/** Activity keeps this many bytes of a key or a prefix. Longer ones with the same beginning count as one. */
export const countedNameBytesMax = 256;
export const loadStepMs = 5_000;
export const loadSteps = 36;
export const slowRequestsMax = 20;

/** `sumMs` is the sum of the durations of `timed` requests, and `grants` are requests for a new lease. */
export const loadMeasures = [
  "reads",
  "writes",
  "events",
  "bytes",
  "timed",
  "sumMs",
  "grants",
  "conflicts",
] as const;
export type LoadCounts = Record<(typeof loadMeasures)[number], number>;

/** In a report, the counts are those of one second. */
export interface LoadRow extends LoadCounts {
  readonly name: string;
  /** The operations per second in each of the last steps, oldest first. */
  readonly history: number[];
}

/**
 * The table `total` has at most one row. `otherPrefixes` divides the row of `prefixes` that has the empty name. The name of
 * a client is the JSON of a `RequestSender`.
 */
export const loadTables = ["total", "prefixes", "otherPrefixes", "keys", "clients"] as const;
export type LoadTables<Table> = Record<(typeof loadTables)[number], Table>;

/** The averages of the last 10 to 15 seconds. Each key of a transaction and each page of a scan counts once. */
export interface LoadRates {
  readonly readsPerSecond: number;
  readonly writesPerSecond: number;
  /** Events that were sent to watches. */
  readonly eventsPerSecond: number;
  /** Received and sent. */
  readonly bytesPerSecond: number;
  /** The mean time of a request in the server. Undefined without requests. */
  readonly latencyMs: number | undefined;
  /** The time of all requests in the server together. Requests overlap, so it may exceed 1,000. */
  readonly serverMsPerSecond: number;
  /** Requests for a new lease, which are also writes. Only clients and the total have them. */
  readonly grantsPerSecond: number;
  /**
   * Transactions with a false condition and no write in their `else`, such as a lost compare-and-set. They are also reads or
   * writes. One conflict counts for each key that its conditions name.
   */
  readonly conflictsPerSecond: number;
  /** Reads, writes and events per second over the last 3 minutes, in steps of 5 seconds, oldest first. */
  readonly history: readonly number[];
}

/** Returns a row's share of the conflicts, by which it ranks. A few conflicts are normal, and must not outrank a flood. */
export function conflictShareOf(row: LoadRates, total: LoadRates): number {
  return row.conflictsPerSecond / Math.max(10, total.conflictsPerSecond);
}

/** Who has sent requests. */
export interface RequestSender {
  /** `native`, `http` or `etcd`. */
  readonly protocol: string;
  /** The client's host. For a slow request, also its port. */
  readonly address: string;
  readonly user?: string | undefined;
  /** The name in the client's certificate. */
  readonly certificate?: string | undefined;
}

/** The largest of the requests of one kind that arrived together, and were answered together and late. */
export interface SlowFacts extends RequestSender {
  /** The name or the address of the member that has answered. */
  readonly member: string;
  /** When it has answered, in ms since 1970. */
  readonly timeMs: number;
  /** `get`, `range`, `put`, `delete` or `transaction`. */
  readonly kind: string;
  readonly requests: number;
  /** The size of the request and its answer. */
  readonly bytes: number;
  readonly durationMs: number;
  /** Where the time went. */
  readonly stages: readonly { readonly name: string; readonly ms: number }[];
}

/** A client, and how many watches it has open. */
export interface WatchHolder extends RequestSender {
  readonly watches: number;
}

export function senderText({ user, certificate, address, protocol }: RequestSender): string {
  return `${user ? `${user} at ` : ""}${address} (${protocol}${certificate ? `, certificate ${certificate}` : ""})`;
}

export interface MemberLoad extends LoadTables<LoadRow[]> {
  readonly watches?: number;
  readonly watchHolders?: readonly WatchHolder[];
  readonly slow: (SlowFacts & { readonly prefix: string; readonly otherPrefix?: string })[];
}

/** A member, and whether its load is in the totals. */
export interface CountedMember {
  readonly name?: string | undefined;
  readonly address: string;
  /** Why this member's load is missing from the report. */
  readonly error?: string;
}

export interface ClusterLoad extends MemberLoad {
  readonly members: CountedMember[];
  readonly leases?: number;
}
