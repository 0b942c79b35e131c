import { stallParts } from "../../api/conditions.ts";
import { fileBytesOf } from "../../leveldb/properties.ts";
import { voters } from "../../raft/quorum.ts";
import type { Replica } from "../../replica/replica.ts";
import { isDecided, statuses } from "../../wire/result-status.ts";
import type { Node } from "../node.ts";
import { by, type Exposition } from "./exposition.ts";

/** Writes the metrics of a member. All values come from memory, so a scrape works while the disk hangs. */
export function writeNodeMetrics(out: Exposition, node: Node): void {
  writeRaft(out, node);
  writeRequests(out, node);
  writeNetwork(out, node);
  writeLog(out, node.replica);
  writeStore(out, node.replica);
  writeState(out, node);
  writeLoop(out, node);
}

function writeRaft(out: Exposition, { replica, outages, requestMeter: requests }: Node): void {
  const { raft, driver, members, freshness } = replica;
  const { meter, applied } = driver;
  const { term, commit, last } = raft.getState();
  const voterIds = voters(raft.configuration);
  const roles = { voter: voterIds.length, learner: members.inForce.list.length - voterIds.length };
  out.gauge("is_voter", "1 if this node is a voter.", Number(voterIds.includes(replica.identity.nodeId)));
  out.gauge("members", "Members of the cluster.", by("role", roles));
  out.gauge("term", "The Raft term of this node.", term);
  out.counter("leader_changes_total", "Terms in which this node knew a leader.", outages.leaderChanges);
  out.counter("elections_total", "Elections in which this node was a candidate.", meter.elections);
  out.gauge(
    "election_timeout_seconds",
    "The shortest silence after which this node would replace its leader.",
    replica.electionTimeoutMs / 1000,
  );
  out.gauge("commit_index", "The last log entry that is known to be committed.", commit);
  out.gauge("applied_index", "The last log entry that this node has applied.", applied.index);
  out.counter("proposals_applied_total", "Log entries that this node has applied.", meter.appliedEntries);
  out.counter(
    "proposals_failed_total",
    "Writes that met a full queue or no leader, or whose outcome stayed unknown.",
    requests.failedWrites,
  );
  out.gauge("proposals_pending", "Log entries that are not applied yet.", last.index - applied.index);
  out.histogram("commit_duration_seconds", "From a leader's log write to its commit.", meter.commit);
  out.histogram("apply_duration_seconds", "Applying the entries of one event loop iteration.", meter.apply);
  const { ageMs } = freshness;
  const age = ageMs === "unknown" ? undefined : ageMs / 1000;
  out.gauge("data_age_seconds", "How far the data of this node may be out of date.", age);
}

function writeRequests(out: Exposition, { requestMeter: requests, requests: service }: Node): void {
  out.histogram(
    "request_duration_seconds",
    "From reading a client's request to sending the reply.",
    requests.series.map(({ protocol, kind, durations }) => [{ protocol, kind }, durations]),
  );
  out.counter(
    "requests_refused_total",
    "Requests of clients that got an error status instead of an answer.",
    statuses.map((status, at) => [{ status }, isDecided(status) ? undefined : requests.refusals[at]]),
  );
  out.counter(
    "transaction_conflicts_total",
    "Transactions with a false condition and no write in their else branch.",
    [...requests.byProtocol.keys()].map((protocol) => [
      { protocol },
      requests.activity.conflicts.get(protocol) ?? 0,
    ]),
  );
  out.counter(
    "reads_failed_total",
    "Reads that met a full queue, no leader or an error of the store.",
    requests.failedReads,
  );
  out.gauge("requests_in_flight", "Requests that wait for their answer.", service.inFlightCount);
}

function writeNetwork(out: Exposition, { replica, clientTraffic }: Node): void {
  const { peers, raft, driver } = replica;
  const sides = (field: "sentBytes" | "receivedBytes" | "writes") =>
    by("side", { client: clientTraffic[field], peer: peers.traffic[field] });
  out.counter("network_sent_bytes_total", "Sent bytes of the native protocol.", sides("sentBytes"));
  out.counter(
    "network_received_bytes_total",
    "Received bytes of the native protocol.",
    sides("receivedBytes"),
  );
  out.counter("network_writes_total", "Writes to sockets.", sides("writes"));
  out.counter("peer_appends_total", "AppendEntries messages to followers.", driver.meter.appends);
  out.counter("peer_send_failures_total", "Raft messages that could not be sent.", driver.meter.failedSends);
  const all = [...peers.all].map(([id, peer]) => ({
    labels: { peer: id, address: peer.address },
    peer,
    progress: raft.progress.get(id),
  }));
  const { last } = raft.getState();
  out.gauge(
    "peer_connected",
    "1 if this node has a connection to the member.",
    all.map(({ labels, peer }) => [labels, Number(peer.isReachable)]),
  );
  out.gauge(
    "peer_lag_entries",
    "Entries that the member has not acknowledged. Only the leader knows them, after the member's first answer.",
    all.map(({ labels, progress }) => [labels, progress?.match ? last.index - progress.match : undefined]),
  );
  out.histogram(
    "peer_round_trip_seconds",
    "From a ping to the member's answer.",
    all.map(({ labels, peer }) => [labels, peer.roundTrips]),
  );
}

function writeLog(
  out: Exposition,
  { persister: log, driver: { meter }, quota, space, store }: Replica,
): void {
  out.gauge("log_bytes", "The size of the Raft log on the disk.", log.bytes);
  out.gauge("log_entries", "Entries in the Raft log.", log.lastIndex + 1 - log.firstIndex);
  out.counter("log_written_entries_total", "Entries written to the Raft log.", meter.logEntries);
  out.counter(
    "log_written_bytes_total",
    "Bytes written to the Raft log: its entries, and the zeros that preallocate its files.",
    by("work", { ...log.written }),
  );
  out.histogram("log_sync_duration_seconds", "One write of the Raft log, with its sync.", meter.logSync);
  out.counter("snapshots_installed_total", "Snapshots that replaced this node's state.", meter.snapshots);
  out.gauge("data_bytes", "The size of log and store, which the quota limits.", quota.usedBytes);
  out.gauge("quota_bytes", "The setting limits.quotaBytes. 0 means no quota.", quota.bytesMax);
  out.gauge(
    "quota_exceeded",
    "1 while the data directory is over its quota.",
    Number(quota.ownProblem !== ""),
  );
  out.gauge(
    "disk_writable_bytes",
    "Free space for new data, without the reserve.",
    space.scarcest?.writableBytes,
  );
  out.gauge(
    "store_pinned_bytes",
    "Merged files that snapshots and backups still keep.",
    store.state.runs.pinnedBytes,
  );
}

function writeStore(out: Exposition, { store }: Replica): void {
  const { state } = store;
  const { work, runs } = state;
  const bytes = fileBytesOf(state);
  out.gauge("store_bytes", "The size of the store's files.", bytes);
  out.gauge(
    "store_live_bytes",
    "An estimate of the store's size without garbage.",
    Math.round(bytes / Math.max(1, state.spaceRatio)),
  );
  out.gauge("store_runs", "Sorted runs. A read may look into each one.", runs.runs.length);
  out.gauge("store_memtables", "Memtables, with those that wait for their flush.", 1 + state.sealedCount);
  out.gauge("store_pressure_ratio", "How much the store slows writes down, from 0 to 1.", state.pressure);
  out.gauge("store_merge_debt_bytes", "Bytes that wait for a merge.", state.mergeDebtBytes);
  out.counter("store_flushes_total", "Memtables that were written to the disk.", work.flushes);
  out.counter("store_merges_total", "Finished merges of runs.", work.merges);
  out.counter(
    "store_work_seconds_total",
    "Time that the store's thread has worked.",
    by("work", { flush: work.flushMs / 1000, merge: work.mergeMs / 1000 }),
  );
  out.counter(
    "store_written_bytes_total",
    "Bytes that the store has written in flushes, in merges, and for snapshots that it has installed.",
    by("work", { flush: work.flushedBytes, merge: work.mergeWrittenBytes, snapshot: work.installedBytes }),
  );
}

function writeState(out: Exposition, { replica: { machine, keyCount }, requests: { watches } }: Node): void {
  out.gauge(
    "keys",
    "The number of keys. A large database is counted in the background, so it may be old.",
    keyCount.ask(),
  );
  out.gauge("level", "The feature level of the cluster.", machine.featureLevel);
  out.gauge("revision", "The revision of the database.", machine.revision);
  out.gauge("compact_revision", "History before this revision is gone.", machine.compactRevision);
  out.gauge("sessions", "Sessions of clients that the cluster remembers.", machine.sessionCount);
  out.gauge("watches", "Open watches on this node.", watches.count);
  out.gauge("watches_behind", "Watches that wait for events from the disk.", watches.behindCount);
  out.gauge("watch_connections", "Connections with watches.", watches.sourceCount);
  const { size, counts } = machine.leases;
  out.gauge("leases", "Leases in the cluster.", size);
  out.counter("leases_granted_total", "Leases that were granted.", counts.granted);
  out.counter("leases_renewed_total", "Renewals of leases.", counts.extended - counts.granted);
  out.counter("leases_ended_total", "Leases that expired or were revoked.", counts.ended);
}

function writeLoop(out: Exposition, { replica, stalls }: Node): void {
  const { meter } = replica.driver;
  const seconds = (ms: typeof stalls.stalledMs) =>
    stallParts.map((part) => [{ part }, ms[part] / 1000] as const);
  out.counter("event_loop_turns_total", "Iterations of the event loop that ran Raft.", meter.turns);
  out.histogram("event_loop_delay_seconds", "By how much each tick was late.", meter.loopDelay);
  out.gauge("stall_seconds", "The length of the present stall, or 0.", seconds(stalls.stalledMs));
  out.counter("stalls_total", "Stalls of a second or more.", by("part", stalls.counts));
  out.counter("stalled_seconds_total", "The length of all stalls together.", seconds(stalls.sumsMs));
}
