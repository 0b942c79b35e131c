/**
 * The single place that judges a member's health. It holds every threshold, and decides which conditions fail which probe.
 * `health`, `status`, the probes, the metrics and the console only render its result.
 */

import type { TroubleKind } from "../lib/standby-status.ts";
import { lagText, roundedAge, roundedSize } from "../lib/text.ts";
import { compareVersions } from "../lib/version.ts";
import { minSupportedRelease } from "../wire/feature-level.ts";
import type {
  BackupStatus,
  DiskStatus,
  FileSystemStatus,
  HealthCondition,
  NodeStatus,
  StandbyStatus,
} from "./status.ts";

export const thresholds = {
  /** The event loop, the log or the store has stalled after this time without progress. */
  stallMs: 1_000,
  /** A large deletion takes seconds, on all members at once. It is a stall when the requests behind it time out. */
  commandStallMs: 5_000,
  /** After a stall of this length, a restart is worth trying. */
  hangMs: 60_000,
  /** A member is behind if its data may be older than this, and older than two election timeouts. */
  ageMs: 5_000,
  /** A fault between members counts when it has lasted this long, and two election timeouts. A restart is over sooner. */
  networkStallMs: 5_000,
  /**
   * A standby counts as lagging above this many ms. Elections at both sites take less, and a promotion waits equally long.
   */
  standbyLagMs: 10_000,
  /** A backup is overdue after this many times `backup.every`, so that one may be missed. */
  backupIntervals: 2,
  /** The continuous backup is overdue after this many times `backup.continuous`. */
  continuousIntervals: 3,
  /** A gap in the backups is reported for this long. */
  backupGapMs: 24 * 3_600_000,
  /** A disk is low if less than this part of the member's space is left for new data. */
  lowDiskPart: 0.1,
  /**
   * A disk is also low if less than this is left for new data, as when other programs have filled it. On a small disk,
   * this limit shrinks to `lowDiskPart` of the disk's size.
   */
  lowDiskBytes: 256 * 1024 * 1024,
  /** Memory is low above this part of the limit, or of what leases may take. */
  usedMemoryPart: 0.8,
  /** Above this part of what leases may take, requests are refused. The limit itself is never quite reached. */
  fullLeasesPart: 0.99,
  /** A member warns above this part of the watches that it may have. */
  usedWatchesPart: 0.8,
} as const;

export const stallParts = ["loop", "log", "store", "apply"] as const;
export type StallPart = (typeof stallParts)[number];

/** Each probe always lists the same checks. */
const readyChecks = ["running", "member", "leader", "caught-up", ...stallParts, "role"] as const;
const liveChecks = ["log", "store"] as const;

interface Rule {
  readonly severity: HealthCondition["severity"];
  readonly remedy: string;
  /** The check of /readyz that the condition fails. */
  readonly ready?: (typeof readyChecks)[number];
  /** Set if the condition delays no start, and leaves a standby ready, because the member still serves stale reads. */
  readonly allowsStaleReads?: true;
  /** The check of /livez that the condition fails. Set only for conditions that a restart may cure. */
  readonly live?: (typeof liveChecks)[number];
  /** The alarm of etcd for which the condition stands. It fails /health, and no other probe. */
  readonly alarm?: "NOSPACE" | "CORRUPT";
  /** What a probe says in place of the message. Probes need no login, so they name no key and no file. */
  readonly reason?: string;
  /** Set if all members of a cluster report the condition alike, so that it is shown once. */
  readonly isShared?: true;
  /** The part of `status` and of the console that shows the condition. */
  readonly topic?: "standby" | "backup";
  /** Conditions that explain this one, and are shown in its place. */
  readonly inhibitedBy?: readonly string[];
  /** Set if `problems` and `warnings` leave the message out, because other fields of the status imply it. */
  readonly isImplied?: true;
}

export const formingMessage = "This server is no member of a cluster yet";

export const twoClustersRemedy =
  'Keep all data directories, and compare the clusters with "kvraft list --count -e ADDRESS". Give clients the addresses ' +
  'of only one. To move a server into that one, see "kvraft help member replace"';

const error = (remedy: string, more?: Partial<Rule>): Rule => ({ severity: "error", remedy, ...more });
const warning = (remedy: string, more?: Partial<Rule>): Rule => ({ severity: "warning", remedy, ...more });
const ofStandby = { topic: "standby", isShared: true } as const;
const ofBackup = { topic: "backup", isImplied: true } as const;
const ofAllBackups = { ...ofBackup, isShared: true } as const;
const ofNetwork = { ready: "leader", allowsStaleReads: true } as const;
const checkDisk = "Check the disk of the data directory";
const freeDisk =
  'Delete keys and run "kvraft compact", or free space on the disk; "kvraft du" shows what takes the space';
const recoverQuorum =
  'Keep all data directories. If a majority is lost for good, see --force-new-cluster in "kvraft help server"';
const seedAgain = "stop the standby's servers, move their data directories aside, and start them";
const promoteOrSeed = `If the standby has the better data, see "kvraft help standby promote". Otherwise ${seedAgain}`;
/** A primary has nothing to seed or to promote. */
const fixProbe =
  "Correct the login and the TLS settings in this cluster's setting standby. Keep the data of both sites";
const starts = ["Forming", "Joining", "Seeding", "Rejoining"];

// `kvraft status | grep leader` must find only the leader's row, so no message or remedy has that word.
const rules = {
  Stopping: error("Start the server again", { ready: "running", isImplied: true }),
  Forming: error("Start the other servers; the log names those that are missing", { ready: "member" }),
  Joining: error("If this lasts, check that the cluster runs, and that it and this server reach each other", {
    ready: "member",
    reason: formingMessage,
  }),
  Seeding: error("Wait for the seed to finish. If it cannot begin, remove the cause that the server names", {
    ready: "member",
    reason: "This server is seeding a standby",
  }),
  Rejoining: error("Keep a majority of the voters running", {
    ready: "member",
  }),
  /** Only an error fails the probe. A server that has data reports this as a warning. */
  TwoClusters: error(twoClustersRemedy, { ready: "member", reason: "Another cluster misses this server" }),
  NoQuorum: error(
    "Start the missing servers, and check the network. If members have moved, list all new addresses in servers on " +
      `each of them. ${recoverQuorum}`,
    {
      ready: "leader",
      reason: "This node knows no leader",
      inhibitedBy: [...starts, "TwoClusters", "MembersRefused", "VotersMissing"],
      isImplied: true,
    },
  ),
  TakingOver: error("Wait for the log to be applied", { ready: "leader", isImplied: true }),
  ReplicationBlocked: error("Check the MTU, the firewalls and the bandwidth between the members", {
    ...ofNetwork,
    reason: "The entries of this node reach no quorum",
  }),
  ForwardingBlocked: error(
    "Check the firewalls and the MTU; each member must be able to connect to every other one",
    {
      ...ofNetwork,
      reason: "This node cannot forward requests",
    },
  ),
  // The member stays ready, because all members would be equally unable to write.
  CommitStalled: error("Check the disks of the members, and the bandwidth between them", {
    inhibitedBy: ["ReplicationBlocked", "LogStalled", "LogHung", "DiskFull", "OverQuota"],
  }),
  Behind: error("If this lasts, check the member's disk and network", {
    ready: "caught-up",
    inhibitedBy: ["NoQuorum", "TakingOver"],
    isImplied: true,
  }),
  EventLoopStalled: error("Check whether the machine is overloaded, swaps or was suspended", {
    ready: "loop",
  }),
  LogStalled: error(checkDisk, { ready: "log", inhibitedBy: ["LogHung"] }),
  StoreStalled: error(checkDisk, { ready: "store", inhibitedBy: ["StoreHung"] }),
  ApplyStalled: error("Divide large transactions and deletions", { ready: "apply" }),
  LogHung: error(`${checkDisk}, and restart the server`, { live: "log" }),
  StoreHung: error(`${checkDisk}, and restart the server`, { live: "store" }),
  // The member stays ready, because clients must be able to delete keys.
  OverQuota: error(
    'Delete keys and run "kvraft compact", or raise the quota; "kvraft du" shows what takes the space',
  ),
  DiskFull: error(freeDisk),
  NoSpaceForSnapshot: error("Enlarge the disk, or replace the member"),
  DiskLow: warning(freeDisk, { inhibitedBy: ["DiskFull"] }),
  LeaseMemoryFull: error("Revoke leases, or give the server more memory"),
  MemoryLow: warning("Give the server more memory", {
    inhibitedBy: ["LeaseMemoryFull"],
  }),
  WatchesNearLimit: warning(
    'Find who has the most with "kvraft top", and let that application close its unused watches',
  ),
  MembersRefused: error(recoverQuorum),
  VotersMissing: error(recoverQuorum),
  Corrupt: error(
    'Replace the member ("kvraft help member replace"). If it is the only one, restore a backup ' +
      '("kvraft help snapshot restore")',
  ),
  Fenced: error(
    "Send clients to the new primary, and make this cluster its standby with the setting standby.of",
    {
      ...ofStandby,
      ready: "role",
      reason: "This cluster is fenced",
    },
  ),
  CannotForward: error("Check that etcd runs, and the setting standby", {
    ready: "role",
    inhibitedBy: [
      "StandbyHalted",
      "StandbyDiverged",
      "StandbyLagging",
      "SourceUnreachable",
      "StandbyMisconfigured",
    ],
  }),
  StandbyMisconfigured: error(`Remove standby.forward. Or, to copy etcd, ${seedAgain}`),
  SourceFull: error('Compact and defragment etcd, and then run "etcdctl alarm disarm"', {
    ...ofStandby,
    alarm: "NOSPACE",
  }),
  SourceCorrupt: error('Find the cause with "etcdctl alarm list"', {
    ...ofStandby,
    alarm: "CORRUPT",
    inhibitedBy: ["StandbyHalted"],
  }),
  SourceUnreachable: error("Check the other site, and the link to it", ofStandby),
  StandbyHalted: error(
    `Remove the cause. If you cannot, check the standby's data with "kvraft list --stale". ${promoteOrSeed}`,
    ofStandby,
  ),
  StandbyDiverged: error(promoteOrSeed, ofStandby),
  SplitBrain: error(
    "Stop the writers of one cluster, save a backup of it, and make it the standby of the other",
    ofStandby,
  ),
  StandbyLagging: error("Check the link to the source, and the disks of the standby", {
    ...ofStandby,
    inhibitedBy: ["SourceUnreachable", "StandbyHalted", "StandbyDiverged"],
    isImplied: true,
  }),
  StandbyIncomplete: error("Start all servers of the standby", { ...ofStandby, isImplied: true }),
  Promoting: error('Run "kvraft standby promote" again, or with --abort', { ...ofStandby, isImplied: true }),
  StandbyWarning: warning("Check the setting standby, and the cluster at the other site"),
  ServersOutdated: warning("List all members in the setting servers", { inhibitedBy: ["NoQuorum"] }),
  MembersUnauthenticated: warning('Give all servers the same clusterKey, from "kvraft cert key"', {
    isShared: true,
  }),
  CertificateExpiring: warning("Replace the file, and send SIGHUP to the server"),
  ClusterKeyWeak: warning('Follow "Replace a leaked key" in docs/reference/incidents.md', { isShared: true }),
  KeyFileUnusable: warning("Put the file back. The server keeps what it has read, but could not start again"),
  SnapshotIncomplete: warning('For a complete backup, use "kvraft snapshot save"'),
  BackupKeyMissing: warning("Give this server the backup.keyFile of the other members", ofBackup),
  BackupFailed: warning("Check the backup storage and the setting backup", {
    ...ofBackup,
    inhibitedBy: ["BackupKeyMissing"],
  }),
  RetentionFailed: warning("Let the server delete files in the backup storage", ofBackup),
  BackupOverdue: warning("Find the member whose backups fail", ofAllBackups),
  BackupLagging: warning("Find the member whose backups fail", ofAllBackups),
  BackupGap: warning("Find out who has removed or changed the files", ofAllBackups),
  BackupForked: warning("Stop the copy of the cluster, or give it another backup.to", ofAllBackups),
  RestoreTestFailed: warning("Check the backup storage", ofAllBackups),
  RestoreTestSkipped: warning("Remove the cause, and the next test runs by itself", ofAllBackups),
} satisfies Record<string, Rule>;

export type ConditionCode = keyof typeof rules;

/** The codes that a server reports of itself. */
export const conditionCodes = Object.keys(rules);

/** A code of a newer server has no rule here. */
export function ruleFor(code: string): Partial<Rule> {
  return Object.hasOwn(rules, code) ? rules[code as ConditionCode] : {};
}

/** A condition whose remedy or severity is not that of its rule. */
export type ConditionDetails = Pick<HealthCondition, "message"> &
  Partial<Pick<HealthCondition, "remedy" | "severity">>;

/** The messages of conditions, by their codes. An empty or missing one means that the condition does not hold. */
export type Messages = {
  readonly [Code in ConditionCode]?: string | readonly string[] | ConditionDetails | false | undefined;
};

export interface MemoryObservation {
  readonly limitBytes: number;
  /** What the process has held all the time during the last seconds. */
  readonly usedBytes: number;
}

/** What a member observes of itself. */
export interface Observations {
  /** What parts of the server have found out themselves, and so needs no threshold. */
  readonly found: Messages;
  readonly knowsLeader: boolean;
  /** How far the data may be out of date. */
  readonly age?: { readonly ms: number | "unknown"; readonly electionMaxMs: number };
  /** For how long this leader has committed none of its waiting entries. */
  readonly uncommitted?: { readonly ms: number; readonly electionMaxMs: number } | undefined;
  readonly stalledMs?: Readonly<Record<StallPart, number>> | undefined;
  readonly standby?: Pick<StandbyStatus, "role" | "lagMs" | "trouble" | "isPromoting"> | undefined;
  /** The alarms of the etcd to which this member forwards. */
  readonly sourceAlarms?: readonly { readonly name: NonNullable<Rule["alarm"]> }[] | undefined;
  readonly reserved?: NodeStatus["reserved"];
  readonly backup?: BackupStatus | undefined;
  readonly disk?: DiskStatus | undefined;
  readonly memory?: MemoryObservation;
  /** The memory that leases and their keys take, and may take at this member. */
  readonly leases?: { readonly bytes: number; readonly bytesMax: number } | undefined;
  readonly watches?: { readonly count: number; readonly countMax: number } | undefined;
}

/** Returns the conditions of a member, in the order of the rules. */
export function judge(observed: Observations): HealthCondition[] {
  const messages: Messages = {
    NoQuorum:
      !observed.knowsLeader &&
      "This member has no quorum: an election is under way, or it cannot reach a majority of the voters",
    Behind: observed.age && describeAge(observed.age),
    CommitStalled: observed.uncommitted && describeUncommitted(observed.uncommitted),
    ...judgeStalls(observed.stalledMs),
    ...judgeStandby(observed),
    ...(observed.backup && judgeBackups(observed.backup)),
    ...(observed.disk && judgeDisk(observed.disk)),
    LeaseMemoryFull: describeFullLeases(observed),
    MemoryLow: describeMemory(observed),
    WatchesNearLimit: observed.watches && describeWatches(observed.watches),
    ...observed.found,
  };
  return Object.entries(rules).flatMap(([code, { severity, remedy }]) =>
    [messages[code as ConditionCode] || []].flat().map((found) => ({
      ...{ code, severity, message: "", remedy },
      ...(typeof found === "string" ? { message: found } : found),
    })),
  );
}

/**
 * Names a server below `minSupportedRelease`. Its hello may be that of a supported one, and it does not know that it is too
 * old, so whoever reads its status judges it. A server that is so old that it reports no version still reports a level.
 */
export function judgeVersion({ version, supportedLevel }: NodeStatus): HealthCondition[] {
  const isOld =
    version === undefined ? supportedLevel !== undefined : compareVersions(version, minSupportedRelease) < 0;
  if (!isOld) return [];
  const release = version ?? "an early release";
  const message = `This server runs ${release}, and only ${minSupportedRelease} and later are supported`;
  return [{ code: "VersionUnsupported", severity: "error", message, remedy: "Upgrade this server" }];
}

/** Leaves out the conditions that another one explains. A warning hides no error. */
export function withoutInhibited(conditions: readonly HealthCondition[]): HealthCondition[] {
  const hides = (other: HealthCondition, { code, severity }: HealthCondition) =>
    ruleFor(code).inhibitedBy?.includes(other.code) &&
    (other.severity !== "warning" || severity === "warning");
  return conditions.filter((condition) => !conditions.some((other) => hides(other, condition)));
}

/** Returns the field `problems` or `warnings` of a status. */
export function messagesOf(
  conditions: readonly HealthCondition[],
  wanted: HealthCondition["severity"],
): string[] | undefined {
  const listed = withoutInhibited(conditions).filter(
    ({ code, severity }) => severity === wanted && !ruleFor(code).isImplied,
  );
  return listed.length === 0 ? undefined : listed.map(({ message }) => message);
}

/**
 * `live` fails if the server needs a restart, `ready` if clients should go elsewhere, and `primary` if writers should.
 * `started` passes when a start is complete.
 */
export type Probe = "live" | "started" | "ready" | "primary";

/** Formats a check as the probes of Kubernetes do. */
export function checkLineOf({ name, isOk, reason }: HealthCheck): string {
  return isOk ? `[+]${name} ok\n` : `[-]${name} failed: ${reason}\n`;
}

/** The result of one check of a probe. */
export interface HealthCheck {
  readonly name: string;
  readonly isOk: boolean;
  /** Why the check fails; empty if it passes. */
  readonly reason: string;
}

export function checksOf(
  probe: Probe,
  conditions: readonly HealthCondition[],
  role: StandbyStatus["role"],
): HealthCheck[] {
  const kind = probe === "live" ? "live" : "ready";
  const needsLinearizableReads = probe !== "started" && role === "primary";
  const counted = conditions.filter(({ code }) => needsLinearizableReads || !ruleFor(code).allowsStaleReads);
  const checks = (probe === "live" ? liveChecks : readyChecks).map((name) => {
    const failed = counted.find(
      ({ code, severity }) => ruleFor(code)[kind] === name && severity !== "warning",
    );
    return check(name, failed && (ruleFor(failed.code).reason ?? failed.message));
  });
  if (probe !== "primary") return checks;
  const takesWrites = role === "primary" && !conditions.some(({ code }) => code === "StandbyMisconfigured");
  return [...checks, check("primary", takesWrites ? undefined : "This cluster takes no writes")];
}

/**
 * Returns the alarms that fail /health. As in etcd, one member's lack of space shows on all members, so the caller asks the
 * others for `isAnyMemberFull`. Liveness ignores the alarms of a source, because a restart of this member cannot cure them.
 */
export function alarmsOf(
  probe: Probe,
  conditions: readonly HealthCondition[],
  isAnyMemberFull: boolean,
): string[] {
  const ofSource = probe === "live" ? [] : conditions.flatMap(({ code }) => ruleFor(code).alarm ?? []);
  return isAnyMemberFull ? [...ofSource, "NOSPACE"] : ofSource;
}

function check(name: string, reason: string | undefined): HealthCheck {
  return { name, isOk: reason === undefined, reason: reason ?? "" };
}

export function isBehind({ ms, electionMaxMs }: NonNullable<Observations["age"]>): boolean {
  return ms === "unknown" || ms > Math.max(thresholds.ageMs, 2 * electionMaxMs);
}

function describeAge(age: NonNullable<Observations["age"]>): string | false {
  if (age.ms === "unknown") return "This node has not caught up with its cluster yet";
  return isBehind(age) && `The data of this node may be ${Math.round(age.ms)} ms out of date`;
}

export function networkStallMsOf({ electionMaxMs }: { readonly electionMaxMs: number }): number {
  return Math.max(thresholds.networkStallMs, 2 * electionMaxMs);
}

function describeUncommitted(uncommitted: NonNullable<Observations["uncommitted"]>): string | false {
  return (
    uncommitted.ms >= networkStallMsOf(uncommitted) &&
    `Writes wait, because a quorum has stored no entry for ${Math.round(uncommitted.ms)} ms`
  );
}

export function describeStall(part: StallPart, ms: number): string {
  if (part === "loop") return `The event loop was blocked for ${ms} ms`;
  if (part === "log") return `A write of the log has not finished for ${ms} ms`;
  if (part === "apply") return `One command has been running for ${ms} ms, and all later ones wait for it`;
  return `The store has done nothing for ${ms} ms, and committed entries wait for it`;
}

function judgeStalls(stalledMs: Observations["stalledMs"]): Messages {
  const after = (part: StallPart, msMin: number = 1): string | false =>
    stalledMs !== undefined && stalledMs[part] >= msMin && describeStall(part, stalledMs[part]);
  return {
    EventLoopStalled: after("loop"),
    LogStalled: after("log"),
    StoreStalled: after("store"),
    ApplyStalled: after("apply"),
    LogHung: after("log", thresholds.hangMs),
    StoreHung: after("store", thresholds.hangMs),
  };
}

function describeMemory({ memory, leases }: Observations): string | false {
  const { usedMemoryPart } = thresholds;
  if (memory !== undefined && memory.usedBytes > usedMemoryPart * memory.limitBytes)
    return `The server uses ${roundedSize(memory.usedBytes)} of its ${roundedSize(memory.limitBytes)} of memory`;
  return (
    leases !== undefined &&
    leases.bytes > usedMemoryPart * leases.bytesMax &&
    `Leases and their keys take ${roundedSize(leases.bytes)} of memory, and this server has ` +
      `${roundedSize(leases.bytesMax)} for them`
  );
}

function describeFullLeases({ leases }: Observations): string | false {
  return (
    leases !== undefined &&
    leases.bytes > thresholds.fullLeasesPart * leases.bytesMax &&
    `Leases have used up their ${roundedSize(leases.bytesMax)} of memory, so further keys with a lease are refused`
  );
}

export function describeWatches({ count, countMax }: NonNullable<Observations["watches"]>): string | false {
  if (count >= countMax) return `This server has ${count} watches, and refuses further ones`;
  return (
    count > thresholds.usedWatchesPart * countMax &&
    `This server has ${count} watches, and may have ${countMax}`
  );
}

function isLow(system: FileSystemStatus): boolean {
  const { writableBytes, offeredBytes, totalBytes, freeBytes, rootBytes = 0 } = system;
  const { lowDiskPart, lowDiskBytes } = thresholds;
  // The warning leaves out root's blocks. Members on one file system share them like the other free blocks.
  const ofRoot = rootBytes && (writableBytes * rootBytes) / (freeBytes + rootBytes);
  return (
    writableBytes - ofRoot <
    Math.max(lowDiskPart * (offeredBytes - ofRoot), Math.min(lowDiskPart * totalBytes, lowDiskBytes))
  );
}

function judgeDisk(disk: DiskStatus): Messages {
  const { fileSystems, isFull, isLeftBehind, snapshotBytes, missingBytes } = disk;
  const [scarcest] = fileSystems.filter(isLow).sort((a, b) => a.writableBytes - b.writableBytes);
  const name = scarcest?.holds === "log" ? "The disk of the log" : "The disk";
  const figures = scarcest === undefined ? "a write has found no space" : describeSpace(scarcest, disk);
  const effect = isLeftBehind ? "goes on without this member" : "refuses new data";
  const missing =
    missingBytes === undefined
      ? ""
      : `. The reserve is taken, so deleting keys helps only once ${roundedSize(missingBytes)} are freed`;
  return {
    DiskFull: isFull && `${name} is full, and the cluster ${effect}: ${figures}${missing}`,
    NoSpaceForSnapshot:
      snapshotBytes !== undefined &&
      `This member needs a snapshot of about ${roundedSize(snapshotBytes)}, and has no space for it beside its store`,
    DiskLow: scarcest && `${name} is nearly full: ${figures}`,
  };
}

function describeSpace(system: FileSystemStatus, disk: DiskStatus): string {
  const { holds, totalBytes, freeBytes, reservedBytes, lacksInodes } = system;
  if (lacksInodes) return "it has no free inodes";
  const ofStore =
    holds === "log" ? {} : { store: disk.storeBytes, "snapshots and backups": disk.pinnedBytes };
  const own = Object.entries({ ...ofStore, ...(holds !== "store" && { log: disk.logBytes }) });
  const otherBytes = own.reduce((rest, [, bytes]) => rest - bytes, totalBytes - freeBytes);
  const holders = [...own, ["other files", otherBytes] as const]
    .filter(([, bytes]) => bytes > 0)
    .map(([holder, bytes]) => `${holder} ${roundedSize(bytes)}`);
  const old = disk.oldDirectories === undefined ? "" : `, among them ${disk.oldDirectories.join(", ")}`;
  return (
    `${roundedSize(freeBytes)} of ${roundedSize(totalBytes)} free, ${roundedSize(reservedBytes)} reserved for ` +
    `deletions and compaction; ${holders.join(", ")}${old}`
  );
}

const troubleCodes: Readonly<Partial<Record<TroubleKind, ConditionCode>>> = {
  unreachable: "SourceUnreachable",
  diverged: "StandbyDiverged",
  "two primaries": "SplitBrain",
};

export function isStandbyLagging(lagMs: number): boolean {
  return lagMs > thresholds.standbyLagMs;
}

function judgeStandby({ standby, sourceAlarms = [], reserved = [] }: Observations): Messages {
  const { role, trouble, lagMs = 0, isPromoting } = standby ?? {};
  const isFollowing = role === "following";
  const alarm = (wanted: Rule["alarm"], effect: string): string | false =>
    sourceAlarms.some(({ name }) => name === wanted) && `etcd has the alarm ${wanted}, and refuses ${effect}`;
  const remedy = role === "primary" && trouble?.kind === "halted" ? fixProbe : undefined;
  return {
    SourceFull: alarm("NOSPACE", "the forwarded writes that add data"),
    SourceCorrupt: alarm("CORRUPT", "all forwarded writes"),
    ...(trouble && {
      [troubleCodes[trouble.kind] ?? "StandbyHalted"]: remedy
        ? { message: trouble.text, remedy }
        : trouble.text,
    }),
    StandbyLagging:
      isFollowing && isStandbyLagging(lagMs) && `The standby is ${lagText(lagMs)} behind its source`,
    // A standby starts with one voter, and is incomplete until its other servers have joined.
    StandbyIncomplete:
      isFollowing && reserved.map(({ address }) => `${address}: has not joined the standby yet`),
    Promoting: isPromoting && "A promotion is under way, so the source may be fenced",
  };
}

export function isOverdue({ ageMs, everyMs }: BackupStatus): boolean {
  return ageMs > thresholds.backupIntervals * everyMs;
}

export function isLagging({ lagMs = 0, continuousMs = 0 }: BackupStatus): boolean {
  return lagMs > thresholds.continuousIntervals * continuousMs;
}

export function hasRecentGap({ gapAgeMs = Infinity }: BackupStatus): boolean {
  return gapAgeMs < thresholds.backupGapMs;
}

function judgeBackups(backup: BackupStatus): Messages {
  const {
    problem,
    rotationProblem,
    gap,
    gapAgeMs = 0,
    fork,
    forkAgeMs = 0,
    testFailure,
    testSkipped,
  } = backup;
  return {
    BackupKeyMissing:
      backup.lacksKey && "This server lacks the encryption key of the backups, so it saves none",
    BackupFailed: problem && `The backup failed: ${problem}`,
    RetentionFailed: rotationProblem && `Old backups stay: ${rotationProblem}`,
    BackupOverdue: isOverdue(backup) && `No backup has succeeded for ${roundedAge(backup.ageMs)}`,
    BackupLagging: isLagging(backup) && `No changes have been saved for ${roundedAge(backup.lagMs ?? 0)}`,
    BackupGap: hasRecentGap(backup) && `The backups got a gap ${roundedAge(gapAgeMs)} ago: ${gap}`,
    BackupForked:
      fork &&
      `The backups forked ${roundedAge(forkAgeMs)} ago: ${fork}. A restore will ask which side is meant`,
    RestoreTestFailed: testFailure && `The restore test failed: ${testFailure}`,
    RestoreTestSkipped: testSkipped && `The restore test was skipped: ${testSkipped}`,
  };
}
