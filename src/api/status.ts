/** The status of a server. A new field needs its line here, and its value in server/status-report.ts. */
import type { ClusterRole, OtherCluster, SourceKind, Trouble, TroubleKind } from "../lib/standby-status.ts";
import {
  booleanField,
  flagField,
  list,
  numberField,
  record,
  type Shape,
  textField,
  withDefault,
  word,
} from "./shape.ts";

const followerFields = {
  nodeId: textField,
  address: textField,
  name: textField,
  role: textField,
  /**
   * How the leader sends the log to the member:
   *
   * - `probe`: it looks for the place where the two logs agree
   * - `replicate`: it sends new entries as they come
   * - `snapshot`: it sends a snapshot, because its log no longer has the entries that the member needs
   */
  state: textField,
  /** The leader knows that the member has all log entries up to this index. */
  match: numberField,
  /** The number of entries in the leader's log after `match`. */
  lag: numberField,
};
/** The replication state of one follower or learner, as the leader reports it. */
export interface FollowerStatus extends Shape<typeof followerFields> {}

const counterFields = {
  /** The number of event loop iterations in which the server has run its Raft core. */
  turns: numberField,
  /** How many synced writes the server has made to its Raft log, and how many entries they contained in total. */
  logWrites: numberField,
  logEntries: numberField,
  /** The number of AppendEntries messages sent, summed over all followers. */
  appends: numberField,
  /** `socketWrites` counts the writes to the sockets of clients and peers. `socketBytes` counts the bytes written. */
  socketWrites: numberField,
  socketBytes: numberField,
  /** How many of the `socketWrites` went to peers. */
  peerSocketWrites: numberField,
};
/** Totals since the start of a server. They show how well the server batches its work. */
export interface NodeCounters extends Shape<typeof counterFields> {}

const reservedFields = {
  nodeId: withDefault(textField, ""),
  /** The peer address at which its server is expected. */
  address: withDefault(textField, ""),
  /** Whether the member was added as a voter or as a learner. */
  role: withDefault(word<"voter" | "learner">(), "learner"),
};
/** A member that was added through etcd's API, and whose server has not started. It counts for no quorum. */
export interface ReservedMember extends Shape<typeof reservedFields> {}

const backupFields = {
  /** The directory or the `s3://` address to which this server writes. */
  to: withDefault(textField, ""),
  everyMs: withDefault(numberField, 0),
  /** The name of the cluster's last good backup, whichever member made it. Absent while the server knows none. */
  last: textField,
  /** The age of `last`. Without `last`, the time since the start of the server. */
  ageMs: withDefault(numberField, 0),
  /** Whether this server is making a backup, or is the one that saves the changes. */
  isRunning: withDefault(booleanField, false),
  /** The number of attempts that have failed since the start of the server. */
  failures: withDefault(numberField, 0),
  /** Why this server's last attempt failed. Absent if there is a newer good backup. */
  problem: textField,
  /** The setting `backup.continuous`. It and `lagMs` are absent if only full backups are made. */
  continuousMs: numberField,
  /** Every write that was acknowledged longer ago than this is saved. Without `savedRevision`, the time since the start. */
  lagMs: numberField,
  /** The last revision that is known to be saved, by whichever member. */
  savedRevision: numberField,
  /**
   * Present while this server is the backup member. The state is `starting` until it has saved something, `failing` while it
   * cannot use the backup storage, and `relieved` while it only keeps changes that the next backup member may lack.
   */
  saver: textField,
  /** The public key of the first key in this server's `backup.keyFile`. */
  publicKey: textField,
  /** The public key with which the cluster encrypts new files. Absent if they are plain. */
  encryptedWith: textField,
  /** Present if this server lacks the key that the cluster or another voter has, and so does not save. */
  lacksKey: flagField,
  /** Why this server cannot remove old backups. */
  rotationProblem: textField,
  /** How often a chain has ended before the next one began, or has lost a file. */
  gaps: numberField,
  /** The cause of the last gap, and its age. */
  gap: textField,
  gapAgeMs: numberField,
  /**
   * The evidence that a copy of this cluster writes to the same backup storage, and its age. Absent once only this cluster's
   * files remain.
   */
  fork: textField,
  forkAgeMs: numberField,
  /** The setting `backup.testEvery`. Absent if there is no restore test. */
  testEveryMs: numberField,
  /** How long ago the restore test last passed, and how long it took. */
  testAgeMs: numberField,
  testDurationMs: numberField,
  /** What the last restore test has found, if it failed. */
  testFailure: textField,
  /** Why the last restore test was skipped, if it was. */
  testSkipped: textField,
};
/** What a server with the setting `backup` reports about the automatic backups. */
export interface BackupStatus extends Shape<typeof backupFields> {}

const seenStandbyFields = {
  clusterId: withDefault(textField, ""),
  address: withDefault(textField, ""),
  /** The lag that the standby last reported, plus the time since that report. */
  lagMs: withDefault(numberField, 0),
  /** The time since the standby's last request. */
  silentMs: withDefault(numberField, 0),
};
/** A standby, as the member of the source that it last asked knows it. */
export interface SeenStandby extends Shape<typeof seenStandbyFields> {}

const otherCluster = record<OtherCluster>({
  kind: withDefault(word<SourceKind>(), "kvraft"),
  clusterId: withDefault(textField, ""),
  address: withDefault(textField, ""),
});
const trouble = record<Trouble>({
  kind: withDefault(word<TroubleKind>(), "halted"),
  text: withDefault(textField, ""),
});

const standbyFields = {
  role: withDefault(word<ClusterRole>(), "primary"),
  /** Rises with each change of the role, and with each abort. */
  epoch: withDefault(numberField, 0),
  /** The source of a standby, the successor of a fenced cluster, or the old primary until it follows or is detached. */
  other: otherCluster,
  /** A standby has every write that its source acknowledged longer ago than this. */
  lagMs: numberField,
  /** About how long an outage may last before the source has compacted what a standby needs. Absent if unknown. */
  bridgeMs: numberField,
  /** Present while a planned promotion is under way. */
  isPromoting: flagField,
  trouble: trouble,
  /** The standbys that follow this cluster through this member. */
  standbys: list(record<SeenStandby>(seenStandbyFields)),
};
/** What a member reports of its cluster's role. A cluster that has never had to do with a standby reports none. */
export interface StandbyStatus extends Shape<typeof standbyFields> {}

const fileSystemFields = {
  /** `data` is the log and the store together. */
  holds: withDefault(word<"data" | "store" | "log">(), "data"),
  /** The same on all members that share this file system. */
  id: withDefault(textField, ""),
  totalBytes: withDefault(numberField, 0),
  freeBytes: withDefault(numberField, 0),
  /** The size of the member's files on this file system, plus its share of the free space. */
  offeredBytes: withDefault(numberField, 0),
  /** The free space that is kept for deletions, compaction and merges. */
  reservedBytes: withDefault(numberField, 0),
  /** The space that is left for new data. If it is negative, that much must be freed. */
  writableBytes: withDefault(numberField, 0),
  /** The blocks that ext4 keeps for root, if the member may use them. `freeBytes` leaves them out, as `df` does. */
  rootBytes: numberField,
  lacksInodes: flagField,
};
/** One file system that a member writes to. */
export interface FileSystemStatus extends Shape<typeof fileSystemFields> {}

const diskFields = {
  /** The member's file systems, the store's first. Empty if the OS does not report free space. */
  fileSystems: withDefault(list(record<FileSystemStatus>(fileSystemFields)), []),
  logBytes: withDefault(numberField, 0),
  storeBytes: withDefault(numberField, 0),
  /** Merged files that a snapshot, a backup or a long read still keeps. */
  pinnedBytes: withDefault(numberField, 0),
  /** The directories of earlier nodes in the data directory, which a person may delete. Listed only if space is tight. */
  oldDirectories: list(textField),
  /** Present while this member has no space for new data. */
  isFull: flagField,
  /** Present while this member is full and the cluster goes on without it. */
  isLeftBehind: flagField,
  /** While this member is full, the size of the deletions that it can still take. */
  deletableBytes: numberField,
  /** Present if another program or release has taken the reserve. Deleting keys helps again once this much is freed. */
  missingBytes: numberField,
  /** Present while the log, or a flush of the store, waits for space. */
  waits: word<"log" | "store">(),
  /** Why the cluster refuses new data. The cause may be the disk of another member. */
  refusal: textField,
  /** The size of a snapshot that this member needs, and has no space for. */
  snapshotBytes: numberField,
};
/** What a member reports about its disk space. */
export interface DiskStatus extends Shape<typeof diskFields> {}

const upgradeFields = {
  /** The oldest release that can run this member at the cluster's feature level. */
  oldestVersion: textField,
  /** What each level adds that the member supports and the cluster has not reached. */
  pending: withDefault(list(textField), []),
  /**
   * How long the member has waited to finalize the upgrade. Only time in which all members supported the next level counts.
   */
  waitedMs: withDefault(numberField, 0),
  /** The setting `upgrade.finalizeAfter`. Absent for `never`. */
  finalizeAfterMs: numberField,
  /** The setting `levelMax`, if it is given. */
  levelMax: numberField,
  /** The member's settings that `oldestVersion` would refuse after a rollback. */
  newSettings: withDefault(list(textField), []),
  /** The settings that the member lacks, and that `oldestVersion` would need after a rollback. */
  missingSettings: list(textField),
};
/** What a member reports about upgrades and rollbacks. */
export interface MemberUpgradeStatus extends Shape<typeof upgradeFields> {}

const purgeFields = {
  /** The log index of the last purge that the member has applied, and of the last one that it has finished. */
  index: withDefault(numberField, 0),
  finishedIndex: withDefault(numberField, 0),
  /** The kind of files that the member is removing. */
  step: word<"store" | "log" | "readers">(),
  /** What holds that step up. */
  waitsFor: textField,
  /** The paths of earlier data, such as `set-aside`, which no purge touches. */
  oldCopies: withDefault(list(textField), []),
};
/** What a member reports about `kvraft compact --purge`. */
export interface MemberPurgeStatus extends Shape<typeof purgeFields> {}

const configurationFields = {
  /** The addresses of the setting `servers`, separated by spaces. */
  servers: withDefault(textField, ""),
  dataDir: withDefault(textField, ""),
  /** Set with `me: hostname`. */
  isMeByHostName: flagField,
  /** The setting `history` in YAML. Absent if it is the default. */
  history: textField,
};
/** What a member's configuration said when it was last read. */
export interface ConfigurationStatus extends Shape<typeof configurationFields> {}

const historyFields = {
  /** The oldest revision that can be read. `undo` can take back the later ones. */
  oldestRevision: withDefault(numberField, 1),
  /** About when the oldest kept write was made, in ms since 1970. Absent if none is kept, or if that is unknown. */
  sinceMs: numberField,
  /**
   * The setting of `history` that is most used up, and so ends the history. Absent if only clients compact, and on a
   * standby.
   */
  limit: word<"revisions" | "age" | "bytes">(),
  /** The value of that setting, in revisions, ms or bytes. */
  limitValue: numberField,
};
/** How far back a cluster's history reaches. */
export interface HistoryStatus extends Shape<typeof historyFields> {}

const conditionFields = {
  /** A stable name in PascalCase, such as `NoQuorum`. Later versions add codes. */
  code: withDefault(textField, ""),
  /** An `error` makes the member unhealthy, and a `warning` does not. */
  severity: withDefault(word<"error" | "warning">(), "error"),
  message: withDefault(textField, ""),
  remedy: withDefault(textField, ""),
  /** When the member first saw the condition, in ms since 1970. Absent if the member has not reported it itself. */
  sinceMs: numberField,
};
/** Something that is wrong with a member. */
export interface HealthCondition extends Shape<typeof conditionFields> {}

const statusFields = {
  /** The node's configured name, if it has one. */
  name: textField,
  /** The address (`host:port`) at which this node's peers connect to it. Undefined if they use the same one as clients. */
  peerAddress: textField,
  /** The version of kvraft that the server runs. */
  version: textField,
  nodeId: textField,
  clusterId: textField,
  /**
   * How the node came into its cluster:
   *
   * - `alone`: it is in no cluster yet
   * - `forming`: it has begun to form a new cluster with other servers
   * - `formed`: it helped to form its cluster
   * - `joined`: it came to its cluster later
   */
  state: textField,
  /** `leader`, `follower`, `candidate` or `pre-candidate`; `waiting` before the cluster is formed. */
  role: textField,
  term: numberField,
  /** Raft log indexes: the last committed entry, the last applied entry, and the first and last entry in the node's log. */
  commit: numberField,
  applied: numberField,
  firstIndex: numberField,
  lastIndex: numberField,
  revision: numberField,
  /** Only a leader reports it. */
  history: record<HistoryStatus>(historyFields),
  /** Present while the node's data directory is over its quota, or a full disk makes the cluster refuse new data. */
  isOverQuota: flagField,
  /**
   * `level` is the cluster's feature level as this node knows it. `supportedLevel` is the highest feature level that the
   * node supports.
   */
  level: numberField,
  supportedLevel: numberField,
  /** The member's state concerning upgrades and rollbacks. */
  upgrade: record<MemberUpgradeStatus>(upgradeFields),
  /**
   * The readings of the cluster's lease clock (ms) and wall clock (ms since 1970). Absent when the node does not know
   * them.
   */
  leaseTimeMs: numberField,
  wallTimeMs: numberField,
  /** The last log entry that the node's newest snapshot contains. The node may drop its log up to this entry. */
  snapshotIndex: numberField,
  /** The number of voters and learners. */
  memberCount: numberField,
  /** The other members. Only a leader reports them. */
  followers: list(record<FollowerStatus>(followerFields)),
  /** The members whose servers have not started. Absent if there are none. */
  reserved: list(record<ReservedMember>(reservedFields)),
  /** The size of the Raft log on the node's disk, in bytes. */
  logBytes: numberField,
  /** The member's disk space. */
  disk: record<DiskStatus>(diskFields),
  /** The memory of the machine or container, in bytes. */
  memoryLimitBytes: numberField,
  /** The number of open watches on this node. */
  watches: numberField,
  /** The number of leases in the cluster. */
  leases: numberField,
  keySeparators: textField,
  /** Absent if Helm or the tools of etcd manage the members. */
  configuration: record<ConfigurationStatus>(configurationFields),
  /** When the server last replaced a lost data directory, in ms since 1970. Absent if that is more than a day ago. */
  rejoinedAtMs: numberField,
  /** Absent if the member knows of no purge. */
  purge: record<MemberPurgeStatus>(purgeFields),
  /** The number of complete checks of all files since the start of the node. */
  scrubs: numberField,
  /** While such a check runs: how many bytes it has checked, and of how many. */
  scrubbedBytes: numberField,
  scrubBytes: numberField,
  /** Present if the last check has found corruption. `problems` names it. */
  isDamaged: flagField,
  /** Why the member should not lead, such as `disk-full`. Absent if nothing speaks against it. */
  leadershipFaults: list(textField),
  /** The election timeout in force: after this silence at the earliest, the member would replace its leader. */
  electionTimeoutMs: numberField,
  counters: record<NodeCounters>(counterFields),
  /** All that is wrong with the member, as it judges itself. */
  conditions: list(record<HealthCondition>(conditionFields)),
  /** The messages of the errors in `conditions`, except those that other fields imply. Absent if there are none. */
  problems: list(textField),
  /** The messages of the warnings in `conditions`, except those that other fields imply. Absent if there are none. */
  warnings: list(textField),
  /**
   * Typical delays of the last seconds: a synced write of the log, a ping to the nearest member, and how late the event loop
   * runs. Each is absent unless it was measured in three seconds of the last minute.
   */
  syncMs: numberField,
  roundTripMs: numberField,
  loopDelayMs: numberField,
  /** Why the node has not caught up with the leader. Absent if it has. The check `caught-up` of /readyz says the same. */
  behind: textField,
  /** Absent if the server does not have the setting `backup`. */
  backup: record<BackupStatus>(backupFields),
  /** The cluster's role as primary or standby. Absent if the cluster has never been or had a standby. */
  standby: record<StandbyStatus>(standbyFields),
  /** The address of the leader (`host:port`), or empty when the node does not know a leader. */
  leader: textField,
};
/** What a server reports about itself. */
export interface ServerStatus extends Shape<typeof statusFields> {}

/** The status of one node as the node itself reports it, or the reason why there is no report. */
export interface NodeStatus extends ServerStatus {
  /** The address (`host:port`) at which the client asked for the status. */
  readonly address: string;
  readonly reachable: boolean;
  /** Why the node is not reachable. */
  readonly error?: string;
  /** Present if the reason is that a server of another cluster answers at the address. */
  readonly isForeign?: true;
  /** @internal Present if the node has just shown that its cluster has a quorum, although too few members answer here. */
  readonly hasQuorum?: true;
  /** A sentence for each delay that stands out: "the disk needs 400 ms for a sync, the others 2 ms". Absent if none does. */
  readonly findings?: readonly string[];
}

/** Decodes the status that the node at `address` has sent. Throws SyntaxError when `json` is not JSON. */
export function nodeStatusOf(address: string, json: string): NodeStatus {
  return { ...record<ServerStatus>(statusFields)(JSON.parse(json)), address, reachable: true };
}
