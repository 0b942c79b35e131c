/** The metrics that alerts, dashboards and operators use, under etcd's names. The manual has the differences. */

import type { ProcessUsage } from "../../env/process-usage.ts";
import { apiVersion, clusterVersion } from "../../protocols/etcd/version.ts";
import type { Replica } from "../../replica/replica.ts";
import { type CallCounts, grpcCodeNames } from "../../service/call-counts.ts";
import { isListedAsLearner } from "../../service/members/listed-role.ts";
import type { Node } from "../node.ts";
import type { Exposition } from "./exposition.ts";

const writingMethod = /\/(Put|DeleteRange|Txn|Compact|LeaseGrant|LeaseRevoke)$/;
/** A write that ends with one of these has got no result from the log. */
const undecidedCodes = (["Canceled", "DeadlineExceeded", "Unavailable"] as const).map((name) =>
  grpcCodeNames.indexOf(name),
);

export function writeEtcdMetrics(
  out: Exposition,
  node: Node | undefined,
  calls: readonly CallCounts[],
  usage: ProcessUsage | undefined,
  descriptorsMax: number | undefined,
): void {
  out.beginEtcdNames();
  const raft = node?.replica.raft;
  out.gauge("etcd_server_has_leader", "1 if this member knows a leader.", Number(raft?.leader !== undefined));
  out.gauge("etcd_server_is_leader", "1 if this member is the leader.", Number(raft?.isLeader === true));
  out.gauge("process_resident_memory_bytes", "Resident memory, of all threads.", usage?.residentBytes);
  writeProcess(out, usage, descriptorsMax);
  out.gauge("etcd_server_version", "The version of etcd's API.", [[{ server_version: apiVersion }, 1]]);
  writeCalls(out, calls);
  if (node === undefined) return;
  writeMember(out, node.replica);
  writeState(out, node, calls);
  writeProposals(out, node, calls);
  writeDisk(out, node.replica);
  writeTraffic(out, node);
}

function labelOf(nodeId: string): string {
  return nodeId.replace(/^0+/, "");
}

function writeMember(out: Exposition, { identity, members, peers, driver, quota }: Replica): void {
  const { list } = members.inForce;
  const own = list.find(({ nodeId }) => nodeId === identity.nodeId);
  const pairWith = (nodeId: string) => ({ Local: labelOf(identity.nodeId), Remote: labelOf(nodeId) });
  const minorVersion = clusterVersion.replace(/\.\d+$/, "");
  out.gauge("etcd_cluster_version", "The version of etcd's API.", [[{ cluster_version: minorVersion }, 1]]);
  out.gauge("etcd_server_id", "The id of this member.", [[{ server_id: labelOf(identity.nodeId) }, 1]]);
  out.gauge("etcd_server_is_learner", "1 if this member is a learner.", Number(isListedAsLearner(own)));
  out.gauge(
    "etcd_network_known_peers",
    "The members.",
    list.map(({ nodeId }) => [pairWith(nodeId), 1]),
  );
  out.gauge(
    "etcd_network_active_peers",
    "1 if the member is connected.",
    [...peers.all].map(([nodeId, peer]) => [pairWith(nodeId), Number(peer.isReachable)]),
  );
  out.gauge(
    "etcd_server_snapshot_apply_in_progress_total",
    "1 during an install.",
    Number(driver.applier.isInstalling),
  );
  out.gauge(
    "etcd_disk_defrag_inflight",
    "1 during a defragmentation.",
    Number(quota.defragmentation.isRunning),
  );
}

function writeState(
  out: Exposition,
  { replica, requests: { watches } }: Node,
  calls: readonly CallCounts[],
): void {
  const { eventCounts, revision, compactRevision, leases } = replica.machine;
  const { granted, extended, ended } = leases.counts;
  const [ranges, streams] = ["KV/Range", "Watch/Watch"].map((end) =>
    calls.find(({ name }) => name.endsWith(end)),
  );
  out.counter("etcd_mvcc_put_total", "Keys that this member has put.", eventCounts.puts);
  out.counter("etcd_mvcc_delete_total", "Keys that this member has deleted.", eventCounts.deletions);
  out.counter("etcd_mvcc_range_total", "Range calls that this member has answered.", ranges?.handled[0]);
  out.gauge("etcd_debugging_mvcc_keys_total", "Live keys.", replica.keyCount.ask());
  out.gauge("etcd_debugging_mvcc_current_revision", "The revision of the database.", revision);
  out.gauge("etcd_debugging_mvcc_compact_revision", "History before this revision is gone.", compactRevision);
  out.gauge("etcd_debugging_mvcc_watch_stream_total", "Open Watch calls.", streams && openCountOf(streams));
  out.gauge("etcd_debugging_mvcc_watcher_total", "Open watches.", watches.count);
  out.gauge("etcd_debugging_mvcc_slow_watcher_total", "Watches that are behind.", watches.behindCount);
  out.counter("etcd_debugging_lease_granted_total", "Leases that were granted.", granted);
  out.counter("etcd_debugging_lease_renewed_total", "Renewals of leases.", extended - granted);
  out.counter("etcd_debugging_lease_revoked_total", "Leases that expired or were revoked.", ended);
}

function openCountOf({ started, handled }: Pick<CallCounts, "started" | "handled">): number {
  return handled.reduce((rest, count) => rest - count, started);
}

function writeCalls(out: Exposition, calls: readonly CallCounts[]): void {
  const all = calls.map((counts) => {
    const [service, method] = counts.name.split("/");
    return { ...counts, labels: { grpc_method: method!, grpc_service: service!, grpc_type: counts.type } };
  });
  out.counter(
    "grpc_server_started_total",
    "Calls that have begun.",
    all.map(({ labels, started }) => [labels, started]),
  );
  // For a method in use, export all status codes, even at 0: Prometheus' `rate` misses the failures that create a series.
  out.counter(
    "grpc_server_handled_total",
    "Calls that have ended.",
    all.flatMap(({ labels, started, handled }) =>
      grpcCodeNames
        .slice(0, started > 0 ? undefined : 1)
        .map((name, code) => [{ grpc_code: name, ...labels }, handled[code]] as const),
    ),
  );
  out.histogram(
    "grpc_server_handling_seconds",
    "From the beginning of a call to its end.",
    all.map(({ labels, started, durations }) => [labels, started > 0 ? durations : undefined]),
  );
}

function writeProposals(out: Exposition, { outages, services }: Node, calls: readonly CallCounts[]): void {
  const { commit, applied } = services.status.indexes;
  let [pending, failed] = [0, 0];
  for (const { started, handled } of calls.filter(({ name }) => writingMethod.test(name))) {
    pending += openCountOf({ started, handled });
    for (const code of undecidedCodes) failed += handled[code]!;
  }
  out.counter(
    "etcd_server_leader_changes_seen_total",
    "Terms in which this member knew a leader.",
    outages.leaderChanges,
  );
  // Despite their names, etcd has these two as gauges of a log index.
  out.gauge("etcd_server_proposals_committed_total", "The last committed log entry.", commit);
  out.gauge("etcd_server_proposals_applied_total", "The last applied log entry.", applied);
  out.gauge("etcd_server_proposals_pending", "Writes on the etcd port that wait for their result.", pending);
  out.counter(
    "etcd_server_proposals_failed_total",
    "Writes on the etcd port that ended without a result.",
    failed,
  );
}

function writeDisk(out: Exposition, { driver, quota }: Replica): void {
  const syncs = driver.meter.logSync.twin;
  out.histogram("etcd_disk_wal_fsync_duration_seconds", "One write of the Raft log, with its sync.", syncs);
  // A flush of the store takes long by design, and no request waits for it.
  out.histogram(
    "etcd_disk_backend_commit_duration_seconds",
    "The sync that a commit needs: that of the log.",
    syncs,
  );
  out.gauge(
    "etcd_mvcc_db_total_size_in_bytes",
    "The size of log and store, which the quota limits.",
    quota.usedBytes,
  );
  out.gauge(
    "etcd_mvcc_db_total_size_in_use_in_bytes",
    "The same size: the store frees space by itself.",
    quota.usedBytes,
  );
  // Omit the metric if there is no quota. With a value of 0, etcd's alert on disk space would divide by zero.
  out.gauge("etcd_server_quota_backend_bytes", "The quota, if there is one.", quota.bytesMax || undefined);
}

function writeTraffic(out: Exposition, { replica, services: { etcdTraffic } }: Node): void {
  out.counter(
    "etcd_network_client_grpc_sent_bytes_total",
    "Bytes of responses on the etcd port.",
    etcdTraffic.sentBytes,
  );
  out.counter(
    "etcd_network_client_grpc_received_bytes_total",
    "Bytes of requests on the etcd port.",
    etcdTraffic.receivedBytes,
  );
  const peers = [...replica.peers.all].map(([nodeId, peer]) => ({
    id: labelOf(nodeId),
    peer,
    traffic: replica.peers.trafficOf(nodeId),
  }));
  out.counter(
    "etcd_network_peer_sent_bytes_total",
    "Bytes sent to the member.",
    peers.map(({ id, traffic }) => [{ To: id }, traffic.sentBytes]),
  );
  out.counter(
    "etcd_network_peer_received_bytes_total",
    "Bytes received from the member.",
    peers.map(({ id, traffic }) => [{ From: id }, traffic.receivedBytes]),
  );
  out.counter(
    "etcd_network_peer_sent_failures_total",
    "Raft messages that could not be sent to the member.",
    peers.map(({ id, peer }) => [{ To: id }, peer.failedSends]),
  );
  out.histogram(
    "etcd_network_peer_round_trip_time_seconds",
    "From a ping to the member's answer.",
    peers.map(({ id, peer }) => [{ To: id }, peer.roundTrips.twin]),
  );
}

/** These are also among kvraft's own metrics. */
export function writeProcess(
  out: Exposition,
  usage: ProcessUsage | undefined,
  descriptorsMax: number | undefined,
): void {
  out.counter(
    "process_cpu_seconds_total",
    "Processor time of all threads.",
    usage && usage.processorMs / 1000,
  );
  out.gauge("process_start_time_seconds", "When the process began.", usage && usage.startedMs / 1000);
  out.gauge("process_open_fds", "Open file descriptors.", usage?.descriptors);
  out.gauge("process_max_fds", "The limit of open file descriptors.", descriptorsMax);
}
