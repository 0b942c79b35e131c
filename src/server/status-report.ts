import type { Profile } from "../replica/members/profile.ts";
import type { Replica } from "../replica/replica.ts";
import type { Traffic } from "../rpc/traffic.ts";

/** Collects the status of this member's components, for `kvraft status`. */
export function statusReportOf(
  { level: supportedLevel = 1, ...profile }: Profile,
  replica: Replica,
): Record<string, unknown> {
  const { identity, raft, driver, machine, log, store, time, members } = replica;
  const { role, term, commit, last, firstIndex } = raft.getState();
  return {
    ...profile,
    nodeId: identity.nodeId,
    clusterId: identity.clusterId,
    state: identity.state,
    role,
    term,
    commit,
    applied: driver.applied.index,
    level: machine.featureLevel,
    supportedLevel,
    revision: machine.revision,
    leases: machine.leases.size,
    firstIndex,
    lastIndex: last.index,
    logBytes: log.bytes,
    snapshotIndex: store.applied.index,
    leaseTimeMs: time.leaseMs,
    wallTimeMs: time.wallMs,
    memberCount: members.inForce.list.length,
    leader: replica.leaderAddress,
    ...replica.delays.values,
    ...(replica.quota.isExceeded && { isOverQuota: true }),
  };
}

/** Returns the counters that show how well a member batches its work, for `kvraft status --debug`. */
export function countersOf({ driver, peers }: Replica, clients: Traffic): Record<string, number> {
  const { turns, logWrites, logEntries, appends } = driver.meter;
  return {
    turns,
    logWrites,
    logEntries,
    appends,
    socketWrites: clients.writes + peers.traffic.writes,
    socketBytes: clients.sentBytes + peers.traffic.sentBytes,
    peerSocketWrites: peers.traffic.writes,
  };
}
