import type { BackupStatus } from "../../lib/backup-status.ts";
import type { OtherCluster, SeenStandby, StandbyStatus, Trouble } from "../../lib/standby-status.ts";
import { printable } from "../../rpc/printable.ts";
import { type ReservedMember, reservedOf } from "./member-list.ts";

/** The replication state of one follower or learner, as the leader reports it. */
export interface FollowerStatus {
  readonly nodeId?: string;
  readonly address?: string;
  readonly name?: string;
  readonly role?: string;
  /**
   * How the leader sends the log to the member:
   *
   * - `probe`: it looks for the place where the two logs agree
   * - `replicate`: it sends new entries as they come
   * - `snapshot`: it sends a snapshot, because its log no longer has the entries that the member needs
   */
  readonly state?: string;
  /** The leader knows that the member has all log entries up to this index. */
  readonly match?: number;
  /** The number of entries in the leader's log after `match`. */
  readonly lag?: number;
}

/** Totals since the start of a server. They show how well the server batches its work. */
export interface NodeCounters {
  /** The number of event loop turns in which the server has run its Raft core. */
  readonly turns?: number;
  /** How many synced writes the server has made to its Raft log, and how many entries they contained in total. */
  readonly logWrites?: number;
  readonly logEntries?: number;
  /** The number of AppendEntries messages sent, summed over all followers. */
  readonly appends?: number;
  /** `socketWrites` counts the writes to the sockets of clients and peers. `socketBytes` counts the bytes written. */
  readonly socketWrites?: number;
  readonly socketBytes?: number;
  /** How many of the `socketWrites` went to peers. */
  readonly peerSocketWrites?: number;
}

/** The status of one node as the node itself reports it, or the reason why there is no report. */
export interface NodeStatus {
  /** The address (`host:port`) at which the client asked for the status. */
  readonly address: string;
  readonly reachable: boolean;
  /** Why the node is not reachable. */
  readonly error?: string;
  /** The node's configured name, if it has one. */
  readonly name?: string;
  /** The address (`host:port`) at which this node's peers connect to it. Undefined if they use the same one as clients. */
  readonly peerAddress?: string;
  readonly nodeId?: string;
  readonly clusterId?: string;
  /**
   * How the node came into its cluster:
   *
   * - `alone`: it is in no cluster yet
   * - `forming`: it has begun to form a new cluster with other servers
   * - `formed`: it helped to form its cluster
   * - `joined`: it came to its cluster later
   */
  readonly state?: string;
  /** `leader`, `follower`, `candidate` or `pre-candidate`; `waiting` before the cluster is formed. */
  readonly role?: string;
  readonly term?: number;
  /** Raft log indexes: the last committed entry, the last applied entry, and the first and last entry in the node's log. */
  readonly commit?: number;
  readonly applied?: number;
  readonly firstIndex?: number;
  readonly lastIndex?: number;
  readonly revision?: number;
  /** Present while the node's data folder is over its quota. */
  readonly isOverQuota?: true;
  /**
   * `level` is the cluster's feature level as this node knows it. `supportedLevel` is the highest feature level that the
   * node supports.
   */
  readonly level?: number;
  readonly supportedLevel?: number;
  /**
   * The readings of the cluster's lease clock (ms) and wall clock (ms since 1970). Absent when the node does not know
   * them.
   */
  readonly leaseTimeMs?: number;
  readonly wallTimeMs?: number;
  /** The last log entry that the node's newest snapshot contains. The node may drop its log up to this entry. */
  readonly snapshotIndex?: number;
  /** The number of voters and learners. */
  readonly memberCount?: number;
  /** The other members. Only a leader reports them. */
  readonly followers?: readonly FollowerStatus[];
  /** The members whose servers have not started. Absent if there are none. */
  readonly reserved?: readonly ReservedMember[];
  /** The size of the Raft log on the node's disk, in bytes. */
  readonly logBytes?: number;
  /** The number of open watches on this node. */
  readonly watches?: number;
  /** The number of leases in the cluster. Servers before 0.8.0 tell neither this nor their setting `keySeparators`. */
  readonly leases?: number;
  readonly keySeparators?: string;
  /** When the server last replaced a lost data folder, in ms since 1970. Absent if that is more than a day ago. */
  readonly rejoinedAtMs?: number;
  /** The number of complete checks of all files since the start of the node. */
  readonly scrubs?: number;
  /** While such a check runs: how many bytes it has checked, and of how many. */
  readonly scrubbedBytes?: number;
  readonly scrubBytes?: number;
  /** Present if the last check has found damage. `problems` names it. */
  readonly isDamaged?: true;
  readonly counters?: NodeCounters;
  /** Human-readable warnings: some work on this node has stalled, or the storage quota is exceeded. Absent if none apply. */
  readonly problems?: readonly string[];
  /** What the last snapshot for etcd has left out. Unlike `problems`, these do not affect the health. */
  readonly warnings?: readonly string[];
  /**
   * Typical delays of the last seconds: a synced write of the log, a ping to the nearest member, and how late the event loop
   * runs. Each is absent unless it was measured in three seconds of the last minute.
   */
  readonly syncMs?: number;
  readonly roundTripMs?: number;
  readonly loopDelayMs?: number;
  /** A sentence for each delay that stands out: "the disk needs 400 ms for a sync, the others 2 ms". Absent if none does. */
  readonly findings?: readonly string[];
  /** Why the node has not caught up with the leader. Absent if it has. The check `caught-up` of /readyz says the same. */
  readonly behind?: string;
  /** Absent if the server does not have the setting `backup`. */
  readonly backup?: BackupStatus;
  /** Absent if the cluster has never had to do with a standby. */
  readonly standby?: StandbyStatus;
  /** The address of the leader (`host:port`), or empty when the node does not know a leader. */
  readonly leader?: string;
}

const textKeys = [
  "name",
  "peerAddress",
  "nodeId",
  "clusterId",
  "state",
  "role",
  "leader",
  "behind",
  "keySeparators",
] as const;
const numberKeys = [
  "term",
  "commit",
  "applied",
  "firstIndex",
  "lastIndex",
  "snapshotIndex",
  "memberCount",
  "revision",
  "level",
  "supportedLevel",
  "leaseTimeMs",
  "wallTimeMs",
  "logBytes",
  "watches",
  "leases",
  "rejoinedAtMs",
  "scrubs",
  "scrubbedBytes",
  "scrubBytes",
  "syncMs",
  "roundTripMs",
  "loopDelayMs",
] as const;
const counterKeys = [
  "turns",
  "logWrites",
  "logEntries",
  "appends",
  "socketWrites",
  "socketBytes",
  "peerSocketWrites",
] as const;
const followerTextKeys = ["nodeId", "address", "name", "role", "state"] as const;
const followerNumberKeys = ["match", "lag"] as const;

/**
 * Decodes the status that the node at `address` has sent as JSON. Leaves out fields of a wrong type. Control characters
 * are replaced, because people read this status in a terminal. Throws SyntaxError when `json` is not JSON.
 */
export function nodeStatusOf(address: string, json: string): NodeStatus {
  const fields = fieldsOf(JSON.parse(json));
  const followers = fields.get("followers");
  const [problems, warnings] = [fields.get("problems"), fields.get("warnings")];
  const sentencesOf = (list: unknown[]): string[] =>
    list.filter((text) => typeof text === "string").map(printable);
  return {
    ...textsOf(fields, textKeys),
    ...numbersOf(fields, numberKeys),
    ...reservedOf(fields.get("reserved")),
    ...(Array.isArray(followers) ? { followers: followers.map(followerOf) } : {}),
    ...(fields.has("counters") ? { counters: numbersOf(fieldsOf(fields.get("counters")), counterKeys) } : {}),
    ...(Array.isArray(problems) && { problems: sentencesOf(problems) }),
    ...(Array.isArray(warnings) && { warnings: sentencesOf(warnings) }),
    ...(fields.has("backup") && { backup: backupOf(fieldsOf(fields.get("backup"))) }),
    ...(fields.has("standby") && { standby: standbyOf(fieldsOf(fields.get("standby"))) }),
    ...(fields.get("isOverQuota") === true && { isOverQuota: true }),
    ...(fields.get("isDamaged") === true && { isDamaged: true }),
    address,
    reachable: true,
  };
}

/**
 * Returns `others` without the nodes that `known` already contains. Compares the node ids, because the same node can
 * answer at two addresses, for example also at localhost.
 */
export function withoutKnown(others: readonly NodeStatus[], known: readonly NodeStatus[]): NodeStatus[] {
  const knownIds = new Set(known.map(({ nodeId }) => nodeId));
  return others.filter(({ nodeId }) => nodeId === undefined || !knownIds.has(nodeId));
}

/**
 * Returns an "unreachable" status for each member whose address now belongs to a different node. Example: the leader
 * reports node 1 at a:5001, but the status from a:5001 is that of node 2. Then the result has an entry for node 1.
 */
export function displacedOf(nodes: readonly NodeStatus[]): NodeStatus[] {
  const known = new Set(nodes.map(({ nodeId }) => nodeId));
  const followers = nodes.flatMap((node) => node.followers ?? []);
  return followers.flatMap(({ nodeId, address }): NodeStatus[] => {
    const other = nodes.find((node) => node.reachable && node.address === address);
    if (nodeId === undefined || address === undefined || known.has(nodeId) || other?.nodeId === undefined)
      return [];
    const error = `node ${nodeId} is expected at this address, but node ${other.nodeId} answers there`;
    return [{ address, reachable: false, nodeId, error }];
  });
}

function backupOf(fields: Fields): BackupStatus {
  return {
    to: "",
    everyMs: 0,
    ageMs: 0,
    failures: 0,
    ...textsOf(fields, ["to", "last", "problem", "saver", "publicKey", "encryptedWith", "rotationProblem"]),
    ...textsOf(fields, ["gap", "fork", "testFailure", "testSkipped"]),
    ...numbersOf(fields, ["everyMs", "ageMs", "failures", "continuousMs", "lagMs", "savedRevision"]),
    ...numbersOf(fields, ["gaps", "gapAgeMs", "forkAgeMs", "testEveryMs", "testAgeMs", "testDurationMs"]),
    isRunning: fields.get("isRunning") === true,
  };
}

function standbyOf(fields: Fields): StandbyStatus {
  const partOf = <Key extends string>(json: unknown, keys: readonly Key[]) => ({
    ...Object.fromEntries(keys.map((key) => [key, ""])),
    ...textsOf(fieldsOf(json), keys),
  });
  const seenOf = (json: unknown) =>
    ({
      lagMs: 0,
      silentMs: 0,
      ...partOf(json, ["clusterId", "address"]),
      ...numbersOf(fieldsOf(json), ["lagMs", "silentMs"]),
    }) as SeenStandby;
  const [other, trouble, standbys] = ["other", "trouble", "standbys"].map((key) => fields.get(key));
  return {
    role: (textsOf(fields, ["role"]).role ?? "primary") as StandbyStatus["role"],
    epoch: 0,
    ...numbersOf(fields, ["epoch", "lagMs", "bridgeMs"]),
    ...(other !== undefined && { other: partOf(other, ["kind", "clusterId", "address"]) as OtherCluster }),
    ...(trouble !== undefined && { trouble: partOf(trouble, ["kind", "text"]) as Trouble }),
    ...(fields.get("isPromoting") === true && { isPromoting: true }),
    ...(Array.isArray(standbys) && { standbys: standbys.map(seenOf) }),
  };
}

function followerOf(json: unknown): FollowerStatus {
  const fields = fieldsOf(json);
  return { ...textsOf(fields, followerTextKeys), ...numbersOf(fields, followerNumberKeys) };
}

type Fields = ReadonlyMap<string, unknown>;

function fieldsOf(value: unknown): Fields {
  return new Map(typeof value === "object" && value !== null ? Object.entries(value) : []);
}

function textsOf<Key extends string>(fields: Fields, keys: readonly Key[]): { [key in Key]?: string } {
  const texts: { [key in Key]?: string } = {};
  for (const key of keys) {
    const value = fields.get(key);
    if (typeof value === "string") texts[key] = printable(value);
  }
  return texts;
}

function numbersOf<Key extends string>(fields: Fields, keys: readonly Key[]): { [key in Key]?: number } {
  const numbers: { [key in Key]?: number } = {};
  for (const key of keys) {
    const value = fields.get(key);
    if (typeof value === "number") numbers[key] = value;
  }
  return numbers;
}
