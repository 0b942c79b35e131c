import { formatAddress } from "../../address/address.ts";
import { adminCalls } from "../../api/admin-calls.ts";
import { askOnce } from "../../api/call.ts";
import { isDenial } from "../../api/call-reply.ts";
import type { NodeStatus } from "../../api/status.ts";
import { emptyBytes, fromHex, fromUtf8 } from "../../lib/bytes.ts";
import { orUndefined } from "../../lib/or-undefined.ts";
import {
  type ClusterLoad,
  type CountedMember,
  countedNameBytesMax,
  type LoadRates,
  type LoadRow,
  loadSteps,
  type RequestSender,
  type SlowFacts,
} from "../../wire/reports/activity-report.ts";
import type { ClientCore } from "../client-core.ts";
import { KVError } from "../kv-error.ts";

/** The load of a cluster. The lists begin with the busiest item. */
export interface Activity {
  readonly members: readonly CountedMember[];
  readonly total: LoadRates;
  /** The number of leases. */
  readonly leases: number | undefined;
  /** The number of open watches. */
  readonly watches?: number | undefined;
  /** The ten clients with the most watches. */
  readonly watchHolders?: readonly (RequestSender & { readonly watches: number })[] | undefined;
  /** A prefix ends with `/`, and includes the longer ones. The empty one stands for keys and ranges without a prefix. */
  readonly prefixes: readonly (LoadRates & { readonly prefix: Uint8Array; readonly prefixText: string })[];
  /** The load of keys without a `/`, by prefixes that end with another of the servers' `keySeparators`, as in `session:`. */
  readonly otherPrefixes: Activity["prefixes"];
  /** The busiest keys. With `isCut`, `key` is truncated to 256 bytes, and stands for all keys that begin with them. */
  readonly keys: readonly (LoadRates & {
    readonly key: Uint8Array;
    readonly keyText: string;
    readonly isCut: boolean;
  })[];
  readonly clients: readonly (LoadRates & RequestSender)[];
  /** The latest requests that took longer than the setting `slowRequest`, newest first. */
  readonly slowRequests: readonly (SlowFacts & {
    readonly prefix: Uint8Array;
    readonly prefixText: string;
    /** Where `prefix` is empty: the prefix that ends with another separator, if there is one. */
    readonly otherPrefix?: Uint8Array;
  })[];
}

/** The timeout of one attempt, in ms. It allows for the second that the server itself waits for the other members. */
const attemptMs = 3_000;
const action = "ask for the activity";

/** Asks the first server that can tell. The leader comes first, because it reaches a majority. */
export async function askActivity(core: ClientCore, nodes: readonly NodeStatus[]): Promise<Activity> {
  const timeoutMs = Math.min(attemptMs, core.timeoutMs);
  const fail = (outcome: "not-done" | "refused", code: string, text: string): KVError =>
    new KVError(outcome, code, `Cannot ${action}: ${text}`);
  let error = fail("not-done", "Unreachable", `no server answers (${nodes[0]?.error})`);
  for (const node of nodes.toSorted((a, b) => Number(b.role === "leader") - Number(a.role === "leader"))) {
    const end = core.search.ends.find(({ address }) => formatAddress(address) === node.address);
    if (end === undefined || !node.reachable) continue;
    const reply = await askOnce(end, adminCalls.activity, undefined, timeoutMs);
    core.checkOpen(action);
    const activity = reply.kind === "answer" ? parse(reply.payload) : undefined;
    if (activity !== undefined) return activity;
    if (reply.kind === "answer")
      error = fail("not-done", "Unreachable", `the answer of ${node.address} has a wrong form`);
    else if (isDenial(reply)) throw fail("refused", reply.code, reply.text);
    else error = fail("not-done", reply.code, reply.text);
  }
  throw error;
}

/** Returns undefined if the answer has a wrong form. */
function parse(json: string): Activity | undefined {
  return orUndefined(() => activityOf(JSON.parse(json)));
}

function activityOf({
  members,
  total,
  leases,
  watches,
  watchHolders,
  prefixes,
  otherPrefixes,
  keys,
  clients,
  slow,
}: ClusterLoad): Activity {
  const bytesOf = (digits: string): Uint8Array => fromHex(digits) ?? emptyBytes;
  const prefixOf = (digits: string) => ({ prefix: bytesOf(digits), prefixText: fromUtf8(bytesOf(digits)) });
  return {
    members,
    total: ratesOf(total[0] ?? {}),
    leases,
    watches,
    watchHolders,
    prefixes: prefixes.map((row) => ({ ...prefixOf(row.name), ...ratesOf(row) })),
    otherPrefixes: otherPrefixes.map((row) => ({ ...prefixOf(row.name), ...ratesOf(row) })),
    keys: keys.map((row) => {
      const key = bytesOf(row.name);
      return { key, keyText: fromUtf8(key), isCut: key.length >= countedNameBytesMax, ...ratesOf(row) };
    }),
    clients: clients.map((row) => ({ ...JSON.parse(fromUtf8(bytesOf(row.name))), ...ratesOf(row) })),
    slowRequests: slow.map(({ otherPrefix, ...request }) => ({
      ...request,
      ...prefixOf(request.prefix),
      ...(otherPrefix && { otherPrefix: bytesOf(otherPrefix) }),
    })),
  };
}

function ratesOf({
  reads,
  writes,
  events,
  bytes,
  timed,
  sumMs = 0,
  grants,
  conflicts,
  history,
}: Partial<LoadRow>): LoadRates {
  const rounded = (value = 0): number => Math.round(100 * value) / 100;
  return {
    readsPerSecond: rounded(reads),
    writesPerSecond: rounded(writes),
    eventsPerSecond: rounded(events),
    bytesPerSecond: rounded(bytes),
    latencyMs: timed ? rounded(sumMs / timed) : undefined,
    serverMsPerSecond: rounded(sumMs),
    grantsPerSecond: rounded(grants),
    conflictsPerSecond: rounded(conflicts),
    history: Array.from({ length: loadSteps }, (_, at) => rounded(history?.[at])),
  };
}
