/** The values of a server's status, which api/status.ts declares. */
import { messagesOf } from "../api/conditions.ts";
import type { Sent } from "../api/shape.ts";
import type { BackupStatus, HealthCondition, ServerStatus } from "../api/status.ts";
import type { ServerConfig } from "../config/config.ts";
import type { Identity } from "../replica/datadir/identity.ts";
import { fileReportOf } from "../replica/members/file-report.ts";
import type { Profile } from "../replica/members/profile.ts";
import { type RequestSummary, summaryOf } from "../service/request-summary.ts";
import type { Node } from "./node.ts";
import { purgeReportOf } from "./purge-report.ts";

/** Only other members read `requests`, for the figures of the whole cluster. */
type StatusReport = Sent<ServerStatus> & { readonly requests?: RequestSummary };

interface Reporter {
  readonly version: string;
  readonly profile: Profile;
  readonly identity: Identity;
  readonly conditions: readonly HealthCondition[];
  /** Undefined while the server belongs to no cluster. */
  readonly node: Node | undefined;
  readonly backup: BackupStatus | undefined;
  readonly memoryLimitBytes: number | undefined;
  readonly file: ServerConfig;
}

export function statusReportOf({
  version,
  profile,
  identity,
  conditions,
  node,
  backup,
  memoryLimitBytes,
  file,
}: Reporter): StatusReport {
  const report: StatusReport = {
    ...profile,
    version,
    nodeId: identity.nodeId,
    state: identity.state,
    role: "waiting",
    conditions,
    problems: messagesOf(conditions, "error"),
    warnings: messagesOf(conditions, "warning"),
  };
  if (node === undefined) return report;
  const behind = conditions.find(({ code }) => code === "Behind")?.message;
  return {
    ...report,
    ...reportMember(node),
    supportedLevel: profile.level ?? 1,
    behind,
    backup,
    memoryLimitBytes,
    configuration: fileReportOf(file),
  };
}

function reportMember(node: Node): StatusReport {
  const {
    identity,
    raft,
    driver,
    machine,
    persister: log,
    store,
    time,
    members,
    scrub,
    peers,
  } = node.replica;
  const { role, term, commit, last, firstIndex } = raft.getState();
  const { turns, logWrites, logEntries, appends } = driver.meter;
  const { faults } = node.replica.leadership;
  const rejoinedAt = node.rejoins.at(-1);
  return {
    clusterId: identity.clusterId,
    role,
    term,
    commit,
    applied: driver.applied.index,
    level: machine.featureLevel,
    upgrade: node.upgradeStatus,
    revision: machine.revision,
    history: raft.isLeader ? node.replica.history.status : undefined,
    leases: machine.leases.size,
    firstIndex,
    lastIndex: last.index,
    logBytes: log.bytes,
    disk: node.diskStatus,
    snapshotIndex: store.applied.index,
    leaseTimeMs: time.leaseMs,
    wallTimeMs: time.wallMs,
    memberCount: members.inForce.list.length,
    leader: node.replica.leaderAddress,
    ...node.replica.delays.values,
    isOverQuota: node.replica.quota.isExceeded || undefined,
    keySeparators: node.keySeparators,
    rejoinedAtMs: rejoinedAt && 1000 * rejoinedAt,
    purge: purgeReportOf(node),
    scrubs: scrub.passes,
    scrubbedBytes: scrub.progress?.done,
    scrubBytes: scrub.progress?.total,
    isDamaged: scrub.damage && true,
    leadershipFaults: faults.length > 0 ? faults : undefined,
    electionTimeoutMs: node.replica.electionTimeoutMs,
    watches: node.requests.watches.count,
    standby: node.services.standby.status(),
    reserved: node.services.members.reserved,
    followers: raft.isLeader ? node.services.members.followers() : undefined,
    requests: summaryOf(node.requestMeter),
    counters: {
      turns,
      logWrites,
      logEntries,
      appends,
      socketWrites: node.clientTraffic.writes + peers.traffic.writes,
      socketBytes: node.clientTraffic.sentBytes + peers.traffic.sentBytes,
      peerSocketWrites: peers.traffic.writes,
    },
  };
}
