import { parseFindableAddress } from "../address/address.ts";
import type { Prng } from "../env/prng.ts";
import { pollUntil } from "../env/tasks/waits.ts";
import { stateRetention } from "../kv/history/state-retention.ts";
import { StateMachine } from "../kv/state-machine.ts";
import { Store } from "../leveldb/store.ts";
import { advice, etcdLines, joined } from "../lib/advice.ts";
import { DecodeError } from "../lib/codec.ts";
import { isCorruption, UnreadableFile } from "../lib/corrupt-file.ts";
import { inDialect, isNoSpace, KvraftError, messageOf, NodeRemoved, withoutAdvice } from "../lib/error.ts";
import { roundedSize } from "../lib/text.ts";
import type { InvalidMessage } from "../raft/message-check.ts";
import { members as allMembers, voters } from "../raft/quorum.ts";
import type { Raft } from "../raft/raft.ts";
import type { AppendEntries, Index, NodeId, RaftMessage } from "../raft/types.ts";
import type { Persister } from "../raftlog/persister.ts";
import type { Frame } from "../rpc/frame.ts";
import type { ProcessStart } from "../rpc/hello.ts";
import { method } from "../rpc/method.ts";
import type { RoleRecord } from "../wire/standby/role-record.ts";
import { BackgroundJobs } from "./background-jobs.ts";
import { MemberBoots } from "./boots/member-boots.ts";
import { ProcessLinks } from "./boots/process-links.ts";
import { ClusterTime } from "./cluster-time.ts";
import { CorruptionCheck } from "./corruption-check.ts";
import { CrashMarker } from "./datadir/crash-marker.ts";
import { checkApplied, followStore } from "./datadir/data-directory.ts";
import { writeRefusalNote } from "./datadir/refusal-note.ts";
import { Driver, type DriverOwner } from "./driver.ts";
import { checkEntries } from "./entry-check.ts";
import { Expiry } from "./expiry.ts";
import { ExpirySweep } from "./expiry-sweep.ts";
import { FeatureLevelRaiser } from "./feature-level-raiser.ts";
import { Freshness } from "./freshness.ts";
import { HistoryCompaction } from "./history/history-compaction.ts";
import { KeyCount } from "./key-count.ts";
import { ForwardingCheck } from "./leadership/forwarding-check.ts";
import { LeadershipJob } from "./leadership/leadership-job.ts";
import { ReplicationCheck } from "./leadership/replication-check.ts";
import { LogCompaction } from "./log-compaction.ts";
import { makeRaft } from "./make-raft.ts";
import { MemberContext } from "./member-context.ts";
import { MemberMemory } from "./member-memory.ts";
import type { StorageParts } from "./member-parts.ts";
import { KnownMembers } from "./members/known-members.ts";
import { MemberAddresses } from "./members/member-addresses.ts";
import { ownProfile, peerAddressIn } from "./members/profile.ts";
import { PeerReports } from "./peers/peer-reports.ts";
import { Peers } from "./peers/peers.ts";
import { decodeMessage } from "./peers/raft-messages.ts";
import { RecentDelays } from "./recent-delays.ts";
import { firstMemtableBytes } from "./replica-limits.ts";
import { Scrub } from "./scrub.ts";
import { SnapshotFetch } from "./snapshot-fetch.ts";
import { ClusterSpace } from "./space/cluster-space.ts";
import { DiskSpace } from "./space/disk-space.ts";
import { PeerDisks } from "./space/peer-disks.ts";
import { Purge } from "./space/purge.ts";
import { Quota } from "./space/quota.ts";
import { SmallerVoters } from "./space/smaller-voters.ts";
import { restTicksOf } from "./ticker.ts";
import { UpgradeWait } from "./upgrade-wait.ts";

/**
 * When the Raft log has grown by `unsealedMemtables * memtableBytes` bytes since the last flush, the node flushes the
 * memtable even if it is not full. Log entries can be deleted only after a flush. Commands that store nothing never fill the
 * memtable, so without this limit they could grow the log forever.
 */
const unsealedMemtables = 4;
/** Before it stops, a leader tries for at most this many milliseconds to transfer the leadership. */
const transferMsMax = 1_000;
/**
 * On slow disks, a stopping leader tries to transfer the leadership for the time of this many durable writes, because votes
 * must be synced to disk.
 */
const transferWrites = 8;
/** A node that learns of its removal keeps running for this many milliseconds, so that it can send its last replies. */
const removedLingerMs = 500;
/** A node that keeps running with a corrupt file logs that at most once in this many ms. */
const corruptionEveryMs = 60_000;

export interface ReplicaOptions extends Omit<MemberContext, "clock" | "scope"> {
  readonly prng: Prng;
  /** Called once, soon after the node has retired because its store is corrupt. See `Replica.handleCorruption`. */
  readonly retired: (error: KvraftError) => void;
  /** Called when the disk has become full, so that files which nobody needs should be deleted. */
  readonly becameFull: () => void;
  /** Called after a configuration entry was applied or a snapshot was installed. `removed` lists the newly removed nodes. */
  readonly membersChanged: (removed: readonly NodeId[]) => void;
  /**
   * The log index of the oldest snapshot that a member is fetching from this node, or Infinity if there is none. The entries
   * after this index must stay in the log, because that member needs them next.
   */
  readonly heldIndex: () => Index;
}

/**
 * One member of a formed cluster. Requests of clients are not handled here. The constructor creates the parts, which work
 * together like this:
 *
 *     peers, listener --messages--> Replica.message --> boots (is the sender's process admitted?) --> driver --> raft
 *     driver --> log (writes), machine and store (committed entries), peers (messages), those of `Driver.serve`
 *     snapshotFetch --> store (another node's snapshot) --> driver and machine, which continue from that snapshot
 */
export class Replica extends MemberContext {
  readonly store: Store;
  readonly persister: Persister;
  readonly machine: StateMachine;
  readonly raft: Raft;
  readonly members: KnownMembers;
  readonly driver: Driver;
  readonly boots: MemberBoots;
  readonly time: ClusterTime;
  readonly expiry: Expiry;
  readonly levelRaiser: FeatureLevelRaiser;
  readonly history: HistoryCompaction;
  readonly freshness: Freshness;
  readonly replication: ReplicationCheck;
  readonly forwarding: ForwardingCheck;
  readonly leadership: LeadershipJob;
  readonly reports: PeerReports;
  readonly quota: Quota;
  readonly purge: Purge;
  readonly space: DiskSpace;
  readonly clusterSpace: ClusterSpace;
  readonly peers: Peers;
  readonly addresses: MemberAddresses;
  readonly #options: ReplicaOptions;
  readonly delays: RecentDelays;
  readonly keyCount: KeyCount;
  readonly scrub: Scrub;
  readonly memberMemory: MemberMemory;
  #dueFence: RoleRecord | undefined;
  readonly #crashMarker: CrashMarker;
  readonly #snapshotFetch: SnapshotFetch;
  readonly #corruptionCheck: CorruptionCheck;
  #isRemoved = false;
  #toldCorruptionAtMs = Number.NEGATIVE_INFINITY;

  /**
   * Opens the store and the log. Throws a KvraftError when they are corrupt, or do not belong together. After such an
   * error the caller must close `directory`, which closes the log.
   */
  constructor(options: ReplicaOptions) {
    const { env, config, identity, directory } = options;
    const scope = new BackgroundJobs(env.clock);
    const context: MemberContext = { ...options, clock: env.clock, scope };
    super(context);
    this.#options = options;
    // Corruption ends a start. Only a member that runs can handle it.
    const inStore = { damaged: (error: KvraftError) => error, failed: this.failed };
    // Open the store before the Raft log. Opening the log writes to disk, and two things must happen before that:
    // - The store takes its own lock. No other process can then write here, even if the data directory's lock file was
    //   deleted.
    // - The store deletes its leftover files. On a full disk, that makes room for the log.
    this.store = this.#openStore(inStore);
    try {
      this.persister = directory.openLog(identity, this.store.applied);
      this.#crashMarker = scope.add(new CrashMarker(env.disk, config.dataDir));
      this.#reportUnfinished(this.#crashMarker.takeLeftover());
      followStore(this.persister, this.store);
      checkApplied(this.persister, this.store, config.dataDir);
      this.machine = new StateMachine(this.store, this.store.applied.index, this.level);
      const storage = { ...context, store: this.store, persister: this.persister, machine: this.machine };

      // The parts that need a later one get it only through this reference; see member-parts.ts.
      const late = (): Replica => this;
      this.raft = makeRaft(storage, options.prng, late);
      this.members = new KnownMembers({ ...storage, raft: this.raft, late });
      this.driver = scope.add(this.#makeDriver(storage, this.raft));
      this.boots = scope.add(this.#makeBoots(storage, this.raft));
      this.peers = this.#makePeers();
      const { raft, members, driver, boots, peers } = this;
      const reports = new PeerReports({ ...context, members, boots, peers });
      const consensus = { ...storage, raft, members, driver, boots, peers, reports };

      const upgradeWait = new UpgradeWait(context);
      const peerDisks = new PeerDisks(consensus);
      const smallerVoters = new SmallerVoters({ ...consensus, late }, reports);
      const space = new DiskSpace({ ...consensus, peerDisks, smallerVoters, late }, options.becameFull);
      const clusterSpace = new ClusterSpace({ ...consensus, peerDisks, smallerVoters, space, late });
      const time = new ClusterTime({ ...consensus, space, writeMs: () => this.writeMs });
      const quota = new Quota({ ...consensus, clusterSpace, space });
      const history = new HistoryCompaction({ ...consensus, time, quota });
      const scrub = new Scrub({ ...consensus, handleCorruption: (error) => this.handleCorruption(error) });
      this.addresses = new MemberAddresses(consensus);
      // The peers dial at once, so this follows all parts whose construction can fail.
      peers.update(members.others);
      const parts = { ...consensus, time, space, clusterSpace, quota, scrub };

      // The background jobs are ticked and stopped in this order.
      this.time = scope.add(time);
      this.reports = scope.add(reports);
      this.expiry = scope.add(new Expiry(parts));
      this.levelRaiser = scope.add(new FeatureLevelRaiser(parts, upgradeWait));
      this.space = scope.add(space);
      this.clusterSpace = scope.add(clusterSpace);
      this.quota = scope.add(quota);
      this.purge = scope.add(new Purge(parts));
      scope.add(new ExpirySweep(parts));
      this.history = scope.add(history);
      this.memberMemory = scope.add(new MemberMemory(parts));
      this.keyCount = new KeyCount(scope, this.machine);
      this.scrub = scope.add(scrub);
      this.freshness = scope.add(new Freshness(parts));
      this.replication = scope.add(new ReplicationCheck(parts));
      this.forwarding = scope.add(new ForwardingCheck(parts));
      const { replication, forwarding } = this;
      this.leadership = scope.add(new LeadershipJob({ ...parts, replication, forwarding }));
      const snapshotInstalled = (): void => this.#snapshotInstalled();
      this.#snapshotFetch = scope.add(new SnapshotFetch({ ...parts, snapshotInstalled }));
      this.#corruptionCheck = new CorruptionCheck(parts);
      this.delays = scope.add(new RecentDelays(parts));
    } catch (error) {
      scope.close();
      this.store.close();
      throw error;
    }
    inStore.damaged = (error) => this.#handleReadCorruption(error);
    inStore.failed = (error) => {
      if (!isCorruption(error) || !this.handleCorruption(error)) this.failed(error);
    };
    this.raft.reportArrived(identity.nodeId);
    if (this.members.isRemoved(identity.nodeId)) this.#wasRemoved("its own log says so");
  }

  /** The role record that this primary would commit if it could; see standby/due-fence.ts. */
  get dueFence(): RoleRecord | undefined {
    return this.#dueFence;
  }

  setDueFence(record: RoleRecord | undefined): void {
    this.#dueFence = record;
  }

  /** The role by which this member answers clients and probes. */
  get servedRole(): RoleRecord {
    return this.dueFence ?? this.machine.role;
  }

  /**
   * The leader's `host:port`, or "" if it is unknown. If this node was removed from the cluster and knows no leader, the
   * address of a voter instead.
   */
  get leaderAddress(): string {
    const { leader } = this.raft;
    if (leader !== undefined || !this.#isRemoved) return this.members.addressOf(leader);
    // A removed node no longer learns who leads. Return any voter, which can redirect the client to the leader.
    return this.members.addressOf(this.members.inForce.list.find(({ role }) => role === "voter")?.nodeId);
  }

  /** The addresses at which clients reach the members, without duplicates. */
  get serverAddresses(): readonly string[] {
    return [...new Set(this.members.inForce.list.map((member) => this.addresses.clientAddressOf(member)))];
  }

  /**
   * Whether this node accepts connections from the peer `nodeId`. Removed nodes and this node's own id are refused.
   * Unknown nodes are accepted: they may be new members whose configuration entry has not arrived here yet.
   */
  acceptsPeer(nodeId: string): boolean {
    return nodeId !== this.identity.nodeId && !this.members.isRemoved(nodeId);
  }

  /** Called when a peer has dialled this node. `address` is the `host:port` that the peer announced for dialling it back. */
  peerConnected(nodeId: NodeId, start: ProcessStart, address: string | undefined): void {
    this.boots.met(nodeId, start);
    this.peers.peerConnected(nodeId);
    if (this.boots.isAdmitted(nodeId, start.boot.id)) this.addresses.met(nodeId, address);
  }

  /**
   * Handles a message received from a peer. `side` says whether this node accepted or dialled the connection. Throws a
   * DecodeError if the message is malformed or violates the protocol; the caller must then close the connection.
   */
  message(from: NodeId, bootId: string, frame: Frame, side: "accepted" | "dialled"): void {
    if (frame.method === method.boots) return this.boots.heard(from, bootId, frame.reader());
    // Members compare hashes of their state to detect corruption. A forged hash could make this node mark its own data
    // directory as corrupt. Anyone can connect to this node and claim to be a member, so accept a hash only on a connection
    // that this node has opened.
    if (frame.method === method.stateHash && side === "accepted")
      throw new DecodeError("a state hash is accepted only on a connection that this node has opened");
    if (!this.boots.isAdmitted(from, bootId)) return;
    if (frame.method === method.stateHash) return this.#corruptionCheck.heard(from, frame.reader());
    if (frame.method === method.logFull) {
      frame.reader().end();
      // Trust LogFull only on a connection that this node has dialled: anyone can connect and claim to be a member.
      if (side === "dialled") this.clusterSpace.peers.heardFull(from);
      return;
    }
    const message = decodeMessage(frame.method, frame.reader(), from, this.identity.nodeId);
    checkEntries(message, this.level);
    if (!this.boots.mayStep(message, bootId, this.#stepLater)) return;
    const problem = this.#step(message);
    if (problem !== undefined) throw new DecodeError(`no member can have sent it: ${problem.message}`);
  }

  #step(message: RaftMessage): InvalidMessage | undefined {
    const taken = message.kind === "append-entries" ? this.#partThatFits(message) : message;
    if (taken === undefined) return undefined;
    const problem = this.driver.step(taken);
    if (problem !== undefined) return problem;
    this.time.heard(message);
    this.history.heard(message);
    // `freshness` estimates how far out of date this node's data is. Only the current leader's messages can show that.
    if (message.term === this.raft.term && message.from === this.raft.leader) this.freshness.heard(message);
    return undefined;
  }

  #partThatFits(message: AppendEntries): AppendEntries | undefined {
    // Raft refuses entries after a gap. They take no space, and must not pass for the entry that this member waits for.
    if (message.prev.index > this.raft.lastIndex) return message;
    const count = this.space.countAcceptable(message.entries);
    if (count === message.entries.length) return message;
    return count === 0 ? undefined : { ...message, entries: message.entries.slice(0, count) };
  }

  readonly #stepLater = (message: RaftMessage): void => {
    const problem = this.#step(message);
    if (problem !== undefined) this.log("warn", `No member can have sent a message: ${problem.message}`);
  };

  /**
   * Transfers the leadership before a clean shutdown, so that clients need not wait for an election timeout. Resolves when
   * another node leads, or when the time is up. Resolves at once if no transfer is possible.
   */
  async handOver(): Promise<void> {
    if (this.raft.isLeader) await this.leadership.awaitReports();
    const msMax = Math.max(transferMsMax, transferWrites * this.writeMs);
    const hasSuccessor = (): boolean => !this.raft.isLeader && this.raft.leader !== undefined;
    if (this.driver.transferLeadership()) await pollUntil(this.clock, hasSuccessor, 1, msMax);
  }

  /**
   * Handles corruption that leaves Raft able to run. If a rejoin can repair the node, it stops using its store (retires),
   * and this returns true. Otherwise it keeps running, preferably as a follower, and only reads of the corrupt block fail.
   */
  handleCorruption(error: KvraftError): boolean {
    const { config, env, retired, log } = this.#options;
    if (this.driver.isRetired) return true;
    this.scrub.damage ??= error;
    const hasApprovals = voters(this.raft.configuration).length >= 3;
    if (config.rejoin !== undefined && hasApprovals) {
      this.driver.retire();
      this.leadership.retired();
      env.clock.soon(() => retired(error));
    } else if (env.clock.monotonicMs() - this.#toldCorruptionAtMs >= corruptionEveryMs) {
      this.#toldCorruptionAtMs = env.clock.monotonicMs();
      log("error", inDialect(error, config.dialect).message);
    }
    return this.driver.isRetired;
  }

  /**
   * Handles corruption that a read has found. Returns an error that names this member, since it may reach a client or a
   * peer.
   */
  #handleReadCorruption(error: KvraftError): KvraftError {
    const { config, level } = this.#options;
    const member = `The member ${ownProfile(config, level).address} has a corrupt file`;
    const text = this.handleCorruption(error)
      ? `${member}, and repairs itself: ${withoutAdvice(error)}`
      : `${member}: ${inDialect(error, config.dialect).message}`;
    const cause = { cause: error };
    return error instanceof UnreadableFile
      ? new UnreadableFile(text, cause)
      : new KvraftError(error.code, text, cause);
  }

  /**
   * Flushes the applied state to disk and closes the store. Call it after the jobs have stopped. Blocks the event loop
   * until the disk has finished. Throws a KvraftError if the flush fails, but closes the store anyway.
   */
  flushAndCloseStore(): void {
    try {
      if (this.store.failure !== undefined && !this.driver.isRetired) throw this.store.failure;
      this.driver.applier.flushStore();
    } catch (error) {
      if (!isNoSpace(error) || this.store.failure !== undefined) throw error;
      this.log("warn", `${error.message}. Nothing is lost: the next start replays the log`);
    } finally {
      this.store.close();
    }
  }

  /** Closes the connections to the peers, and resolves when they are closed. */
  closePeers(): Promise<void> {
    return this.peers.close();
  }

  #openStore(inStore: Pick<Replica, "failed"> & { damaged(error: KvraftError): KvraftError }): Store {
    const { env, config, directory, log } = this;
    return Store.open(env, directory.storeDirectory, {
      ...stateRetention,
      createIfMissing: true,
      waitsOnFullDisk: true,
      memtableBytesMax: config.limits.memtableBytes,
      memtableBytesMin: firstMemtableBytes(config.limits.memtableBytes),
      report: (line, isRoutine) => log(isRoutine ? "debug" : "info", line),
      damaged: (error) => inStore.damaged(error),
      failed: (error) => inStore.failed(error),
    });
  }

  #makeDriver(storage: StorageParts, raft: Raft): Driver {
    const [{ clock, persister, machine, store }, { limits }] = [storage, this.config];
    const memtableBytesOnDisk = (): number => this.space.memtableBytesMax;
    return new Driver(
      {
        clock,
        persister,
        machine,
        store,
        raft,
        compaction: this.#makeCompaction(storage),
        tickMs: this.config.timings.tickMs,
        restTicks: restTicksOf(this.config.timings),
        heartbeatMs: this.config.timings.heartbeatMs,
        avoidsLeading: () => this.clusterSpace.avoidsLeading,
        cannotAppend: () => this.space.cannotAppend,
        get unsealedBytesMax() {
          return Math.min(unsealedMemtables * limits.memtableBytes, memtableBytesOnDisk());
        },
      },
      this.#driverOwner(),
    );
  }

  get electionTimeoutMs(): number {
    return this.raft.electionTimeoutTicks * this.config.timings.tickMs;
  }

  /** How long a durable write usually takes, in ms. A timeout that spans such writes grows with it. */
  get writeMs(): number {
    return this.raft.writeTicks * this.config.timings.tickMs;
  }

  #noteWork(): void {
    const { machine, driver } = this;
    if (driver.isRetired) this.#crashMarker.set("");
    else if (machine.isLoading) this.#crashMarker.set("loaded the leases");
    else if (machine.isWriting)
      this.#crashMarker.set(`applied entry ${driver.applied.index + 1}, which changes many keys`);
    // Until its spills are flushed, the next start would apply the entry again.
    else if (!this.store.hasSpills) this.#crashMarker.set("");
  }

  #reportUnfinished(work: string): void {
    if (work === "") return;
    const { env, log } = this.#options;
    const memory =
      env.memory === undefined ? "" : ` This server has ${roundedSize(env.memory.limitBytes())} of memory.`;
    log(
      "warn",
      `The previous process was killed while it ${work}. Nothing is lost.${memory} If it was killed for lack of ` +
        "memory, raise the limit",
    );
  }

  #driverOwner(): DriverOwner {
    return {
      send: (message) => {
        this.time.stamp(message);
        this.history.stamp(message);
        // Before this node grants a vote to a peer or acknowledges its entries, it must save the peer's term to disk. If the
        // term is not saved yet, `maySend` returns false, and passes the message to `#sendLater` after the disk write. The
        // message is then only delayed, so return true.
        if (!this.boots.maySend(message, this.#sendLater)) return true;
        return this.#send(message);
      },
      applied: ({ kind, index }, result) => {
        if (result !== undefined) this.expiry.applied(index, result);
        else if (kind === "config") this.#configurationApplied();
        this.#corruptionCheck.applied(index, this.machine.hash);
      },
      configured: () => this.peers.update(this.members.others),
      snapshotOffered: (from) => this.#snapshotOffered(from),
      lostLeadership: () => this.scope.lostLeadership(),
      iterationBegins: () => this.expiry.iterationBegins(),
      isDueWithin: (ms) => this.driver.isReady && this.expiry.isDueWithin(ms),
      messagesSent: () => this.peers.flush(),
      iterationEnds: () => {
        this.boots.turn();
        if (!this.scope.isClosed) this.#noteWork();
      },
      damaged: (error) => this.handleCorruption(error),
      failed: (error) => this.failed(error),
    };
  }

  #send(message: RaftMessage): boolean {
    if (message.kind === "append-entries") this.driver.meter.appends++;
    const peer = this.peers.all.get(message.to);
    // A forwarded request that is large or lost must not hold up the acknowledgements behind it. A leader that commits
    // through those must also get the replies that confirm its reads.
    const isReply = message.kind === "append-entries-reply" || message.kind === "heartbeat-reply";
    const isHeldUp = isReply && (peer?.verdictFor(message) ?? "open") !== "open";
    if (isHeldUp && this.accepted.sendBack(message, this.boots.admittedBoot(message.to) ?? "")) return true;
    if (this.peers.send(message)) return true;
    const bootId = this.peers.isConnected(message) ? undefined : this.boots.admittedBoot(message.to);
    if (bootId !== undefined && this.accepted.sendBack(message, bootId)) return true;
    this.driver.meter.failedSends++;
    if (peer !== undefined) peer.failedSends++;
    return false;
  }

  /**
   * Sends a Raft message that had to wait for a disk write. The message may be from an old term by now. That is harmless,
   * because the receiver then ignores it.
   */
  readonly #sendLater = (message: RaftMessage): void => {
    this.#send(message);
    this.peers.flush();
  };

  #makeBoots({ machine }: StorageParts, raft: Raft): MemberBoots {
    const { env, config, directory, log, failed, accepted } = this.#options;
    directory.failed = (error) => failed(new KvraftError("IO_ERROR", messageOf(error)));
    return new MemberBoots({
      scope: this.scope,
      clock: env.clock,
      nodeId: this.identity.nodeId,
      dataDir: config.dataDir,
      dialect: config.dialect,
      directory,
      log,
      failed,
      raft,
      machine,
      driver: () => this.driver,
      problemChanged: (problem) => writeRefusalNote(env.disk, config.dataDir, problem),
      links: new ProcessLinks(() => this.peers, accepted),
      silenceMs: 2 * config.timings.electionMaxMs,
      isMember: (nodeId) => this.members.isMember(nodeId),
      nameOf: (nodeId) => this.members.addressOf(nodeId) || `node ${nodeId}`,
      admitted: (nodeId, bootId) => {
        this.addresses.met(nodeId, accepted.addressOf(nodeId, bootId));
        // At the first boot, report an arrival only once all peers are admitted: a new cluster's first clients expect all
        // servers.
        const isComplete = this.members.others.every(
          (each) => this.boots.admittedBoot(each.nodeId) !== undefined,
        );
        if (isComplete || this.boots.start.boot.number > 1) this.raft.reportArrived(nodeId);
      },
    });
  }

  #makeCompaction({ persister, store }: StorageParts): LogCompaction {
    return new LogCompaction({
      persister,
      store,
      limits: this.config.limits,
      isShortOfSpace: () => this.quota.isNear || this.space.wantsShortLog,
      unwantedIndex: () =>
        Math.max(
          this.purge.unwantedIndex,
          Math.min(
            this.quota.defragmentation.index,
            ...[...this.raft.progress.values()].map(({ match }) => match),
          ),
        ),
      heldIndex: () =>
        Math.min(
          this.space.isShort ? Infinity : this.#options.heldIndex(),
          this.clusterSpace.retention.heldIndex,
        ),
    });
  }

  #makePeers(): Peers {
    const { env, config, identity, prng, log, level, failed } = this.#options;
    const profile = ownProfile(config, level);
    return new Peers({
      env,
      clusterId: identity.clusterId,
      nodeId: identity.nodeId,
      address: peerAddressIn(profile),
      clientAddress: profile.address,
      level,
      chance: prng.fork(),
      start: this.boots.start,
      memberAt: () => {
        const hasBeenDown = this.boots.start.boot.number > 1;
        // The log answers this at once. The applied state would not before the replay, and a hello is not repeated.
        const wasMember = allMembers(this.raft.committedConfiguration).includes(identity.nodeId);
        return hasBeenDown && wasMember ? this.driver.commitIndex : undefined;
      },
      ...(config.etcd?.dialect && { connectedText: etcdLines.connected }),
      log: (line) => log("info", line),
      message: (from, bootId, frame) => this.message(from, bootId, frame, "dialled"),
      met: (nodeId, { start }) => this.boots.answered(nodeId, start),
      isAdmitted: (nodeId, bootId) => this.boots.isAdmitted(nodeId, bootId),
      refusedBy: (nodeId, isFinal, text) => this.boots.refusedBy(nodeId, isFinal, text),
      gone: (nodeId, address) => {
        if (!this.addresses.hasMoved(nodeId, address)) this.driver.reportGone(nodeId);
      },
      removed: (text) => this.#wasRemoved(text),
      tooOld: (text) => failed(new KvraftError("LEVEL", text)),
      missed: (nodeId, address, found) => this.addresses.missed(nodeId, address, found),
    });
  }

  /**
   * Fetches the snapshot that the leader `from` has offered. This node's list of members may be so old that it lacks that
   * leader. In that case, this method first connects to the address that the leader announced in its handshake.
   */
  #snapshotOffered(from: NodeId): void {
    if (this.store.failure !== undefined) return;
    this.clusterSpace.snapshotOffered();
    if (!this.members.isMember(from)) {
      const address = this.addresses.announcedBy(from);
      if (address === undefined || parseFindableAddress(address) === undefined) return;
      if (this.members.dialSource({ nodeId: from, address })) this.peers.update(this.members.others);
    }
    this.#snapshotFetch.offered(from);
  }

  /** Called when a snapshot has replaced the store's contents. Resumes the driver with the snapshot's list of members. */
  #snapshotInstalled(): void {
    this.driver.meter.snapshots++;
    this.members.forgetSource();
    this.driver.applier.installed(this.members.stored);
    this.#configurationApplied();
  }

  #configurationApplied(): void {
    this.#options.membersChanged(this.members.configurationApplied());
    if (this.members.isRemoved(this.identity.nodeId)) this.#wasRemoved("the cluster's members were changed");
  }

  /**
   * Called when this node learns of its removal from the cluster. Stops it after `removedLingerMs`, so that its last
   * replies can still be sent.
   */
  #wasRemoved(why: string): void {
    if (this.#isRemoved) return;
    this.#isRemoved = true;
    const { config, failed, log } = this.#options;
    if (config.etcd?.dialect) log("warn", etcdLines.removed);
    const error = new NodeRemoved({
      problem: `Node ${this.identity.nodeId} was removed from the cluster ${this.identity.clusterId} (${why}): it stops`,
      advice: joined("To use this server again, ", advice.joinAgain(config.dataDir)),
    });
    this.scope.after(removedLingerMs, () => failed(error));
  }
}
