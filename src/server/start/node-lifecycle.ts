import { type Address, parseAddress, placeOf } from "../../address/address.ts";
import { adminCalls } from "../../api/admin-calls.ts";
import type { AdminCall } from "../../api/call.ts";
import type { Join } from "../../api/calls/members.ts";
import { formingMessage, type Messages } from "../../api/conditions.ts";
import type { Logger } from "../../config/config.ts";
import { peerAddressOf, type ServerConfig } from "../../config/config.ts";
import { membershipSettingsOf } from "../../config/defaults.ts";
import type { Timer } from "../../env/clock.ts";
import type { DiskLock } from "../../env/disk/disk.ts";
import type { Env } from "../../env/env.ts";
import { type FeatureLevel, reservationLevel } from "../../kv/feature-level.ts";
import { advice } from "../../lib/advice.ts";
import { assert } from "../../lib/assert.ts";
import { isCorruption } from "../../lib/corrupt-file.ts";
import {
  isNoSpace,
  KvraftError,
  LostDirectory,
  messageOf,
  NodeRemoved,
  withoutAdvice,
} from "../../lib/error.ts";
import { setForceSpent } from "../../offline/forced-swap.ts";
import { names } from "../../offline/layout.ts";
import { finishInterrupted, openDirectory } from "../../offline/open.ts";
import { endSeed, settleSeed } from "../../offline/seed-files.ts";
import { deleteSpareDirectories, type RejoinMark, removeMark, writeMark } from "../../offline/set-aside.ts";
import type { NodeId } from "../../raft/types.ts";
import { type DataDirectory, openDataDirectory } from "../../replica/datadir/data-directory.ts";
import {
  aloneIdentity,
  type DirectoryIdentity,
  type Identity,
  type Origin,
  readIdentity,
} from "../../replica/datadir/identity.ts";
import { newId } from "../../replica/datadir/ids.ts";
import type { Members } from "../../replica/members/members.ts";
import {
  joinAddressOf,
  ownProfile,
  ownServer,
  peerAddressIn,
  titleOf,
} from "../../replica/members/profile.ts";
import { nameOf, placesOf, predecessorOf } from "../../replica/members/succession.ts";
import { releaseReserves } from "../../replica/space/reserve-file.ts";
import { noId } from "../../rpc/hello.ts";
import type { StandbySource } from "../../standby/source.ts";
import type { Node, NodeOptions } from "../node.ts";
import { Formation, foundingServers } from "./formation.ts";
import { answerFormed, formatServer, isSeeded, reservedFor } from "./formation-answers.ts";
import { Majority } from "./formation-majority.ts";
import type { FormReply, FormRequest } from "./formation-messages.ts";
import { JoinErrors } from "./join-errors.ts";
import { Joining, type JoiningOptions, joinRetryMs } from "./joining.ts";
import { ReservationWait } from "./reservation-wait.ts";
import { Seed } from "./seed.ts";

export interface NodeLifecycleOptions {
  readonly env: Env;
  readonly config: ServerConfig;
  readonly level: FeatureLevel;
  readonly join: Address | undefined;
  readonly log: Logger;
  readonly makeNode: (
    own: Pick<
      NodeOptions,
      "identity" | "directory" | "failed" | "retired" | "becameFull" | "source" | "spooled"
    >,
  ) => Node;
  readonly openSource: () => StandbySource | undefined;
  /** Called when clients, and perhaps peers, must connect anew, because another node or none answers them now. */
  readonly changed: (why: string, who: "clients" | "all") => void;
  /** Called when the server cannot go on. */
  readonly failed: (error: KvraftError, isRepairedLater?: boolean) => void;
}

/** A data directory that was removed is opened again after this many ms. Its removal may still be under way. */
const reopenAfterMs = 1_000;
/**
 * A server with an empty data directory that cannot join the cluster that it found searches again after this many ms,
 * because that cluster may be gone.
 */
const searchAgainMs = 10_000;

const removedStage =
  'This server was removed from its cluster, and waits until "kvraft member sync" reserves its address again';

/** A Formation or a Joining. */
interface Asking<Outcome> {
  run(): Promise<Outcome>;
  stop(): void;
}

type State =
  | { readonly kind: "closed" }
  /** The directory could not be opened, and only a rejoin can mend that. */
  | { readonly kind: "lost"; readonly loss: KvraftError }
  /** The node was removed, and the server waits until its address is reserved again. */
  | { readonly kind: "removed"; readonly wait: ReservationWait }
  | { readonly kind: "open"; readonly directory: DataDirectory; readonly mark: RejoinMark | undefined }
  | { readonly kind: "running"; readonly directory: DataDirectory; readonly node: Node };

/**
 * The data directory of a server, and the way from it to a running node.
 *
 *     an empty directory --> Formation or Joining --> Node
 *     with `rejoin`: a corrupt directory --> Joining asks for approval --> set aside --> Joining --> Node, as a learner
 *     first with `whenRemoved: wait`: a removed node --> ReservationWait --> set aside --> Joining --> Node
 *
 * A node that finds corruption while it runs keeps running while it asks for the approval.
 */
export class NodeLifecycle {
  readonly #options: NodeLifecycleOptions;
  #lock: DiskLock;
  #state: State = { kind: "closed" };
  /** The running `Formation` or `Joining`, which sends requests to the other servers. One may run in any state. */
  #asking: Asking<unknown> | undefined;
  /** The placeholder identity that the server reports while it has no open data directory. */
  readonly #standIn: Identity;
  /** Decides whether a majority may form a cluster. It outlives each `Formation`, to remember which servers have data. */
  readonly #majority: Majority;
  /** The errors of attempts to join. They outlive each `Joining`, because a server that cannot join keeps starting over. */
  #joinErrors = new JoinErrors();
  /** A standby's first copy of its primary. Set from the start of the copy until the node runs. */
  #seed: Seed | undefined;
  /** Where the last node knew members. The configuration may list only this server, as after a growth under Helm. */
  #lastMembers: readonly Address[] = [];
  #timer: Timer | undefined;
  #isStopped = false;

  /** Locks and opens the directory. Throws a KvraftError if it cannot be used. */
  constructor(options: NodeLifecycleOptions) {
    const { env, config } = options;
    this.#options = options;
    this.#majority = new Majority(env.clock);
    this.#lock = openDirectory(env.disk, config.dataDir, "use");
    this.#standIn = aloneIdentity(config.me, (config.rejoin === undefined ? noId : newId(env)) as NodeId);
    try {
      this.#withRoom(() => this.#open());
    } catch (error) {
      this.#lock.release();
      throw error;
    }
  }

  get node(): Node | undefined {
    return this.#state.kind === "running" ? this.#state.node : undefined;
  }

  get identity(): Identity {
    return this.node?.replica.identity ?? this.#directory?.identity ?? this.#standIn;
  }

  get bootId(): string {
    return this.#directory?.boots.boot.id ?? this.#standIn.nodeId;
  }

  /** The node, unless it has retired. */
  get servingNode(): Node | undefined {
    return this.node?.replica.driver.isRetired === true ? undefined : this.node;
  }

  /** An error if the data directory was removed or replaced. */
  get whyGone(): KvraftError | undefined {
    return this.#directory?.whyGone;
  }

  get isWriting(): boolean {
    return this.#directory?.isWriting === true;
  }

  /** `stage`, with the last refusal of another server. */
  get problem(): string | undefined {
    const { stage } = this;
    const waitReason =
      this.#state.kind !== "removed" && this.#asking instanceof Joining && this.#asking.errors.main;
    return stage !== undefined && waitReason ? `${stage}: ${waitReason}` : stage;
  }

  /** What this server does to become a voter. Empty if it is a member, and has nothing to wait for. */
  get startCondition(): Messages {
    const { problem } = this;
    if (this.#seed !== undefined) return { Seeding: this.#seed.stage };
    if (this.servingNode !== undefined) return { Rejoining: problem };
    const waitReason = !this.#formation?.waitReason && this.#joinErrors.main;
    if (problem === undefined && waitReason)
      return { Joining: `This server waits to join its cluster: ${waitReason}` };
    if (this.#formation !== undefined) return { Forming: problem ?? formingMessage };
    return problem === undefined ? { Joining: formingMessage } : { Rejoining: problem };
  }

  /**
   * The answer to clients while no node serves. Waiting servers ask each other, so a text that quoted the last refusal would
   * grow without end.
   */
  get refusal(): string {
    if (this.#seed !== undefined)
      return 'This server is seeding a standby; "kvraft status" shows the progress';
    return this.stage ?? "The cluster is not formed yet: this server waits for the others";
  }

  /** Says how far a rejoin has got; undefined if none is under way. The text names no file, because anybody may read it. */
  get stage(): string | undefined {
    if (this.#state.kind === "removed") return removedStage;
    if (this.#options.config.rejoin === undefined) return undefined;
    const node = this.servingNode;
    if (node !== undefined) return stageOfLearner(node.replica.members.inForce, this.identity.nodeId);
    if (this.#formation !== undefined)
      return `This server waits for ${this.#formation.waitReason || "the other servers"}`;
    return this.#state.kind !== "open"
      ? "The data directory is corrupt or outdated, and this server waits for approval to set it aside. If no " +
          "majority is left to give it, start the furthest sound member with --force-new-cluster"
      : "This server waits to rejoin its cluster, which needs a majority of the voters";
  }

  /** Starts what the directory needs. Throws a KvraftError if its node cannot start. */
  begin(): void {
    const { config, join, log } = this.#options;
    if (config.rejoin !== undefined && config.servers.length < 3 && join === undefined)
      log(
        "warn",
        "With rejoin, a lost directory is replaced only by a majority of the other voters, so list at least three servers",
      );
    this.#begin();
  }

  /** Called for each request of `kvraft form`. */
  allowFormation(): void {
    this.#formation?.allow();
  }

  /** Answers a server that wants to form a cluster. Throws a KvraftError if its proposal cannot be saved. */
  formReply(request: FormRequest): FormReply {
    const { config, level } = this.#options;
    const token = membershipSettingsOf(config).token || undefined;
    if (this.#formation !== undefined) return { ...this.#formation.answer(request), token };
    const reply = {
      ...answerFormed(foundingServers(config, this.identity), this.identity, level, request, config.dialect),
      token,
      reserved: reservedFor(request.nodeId, this.node?.replica.members.inForce),
    };
    const joins = `${formatServer(ownServer(config))} waits to join an existing cluster`;
    const problem = this.node === undefined ? (this.stage ?? joins) : undefined;
    return problem === undefined ? reply : { ...reply, accepted: false, text: problem };
  }

  /** Handles an error that ends the present node. The server ends too, unless a rejoin can mend the cause. */
  fail(error: KvraftError): void {
    const { config, failed } = this.#options;
    if (
      error instanceof NodeRemoved &&
      membershipSettingsOf(config).whenRemoved === "wait" &&
      this.node !== undefined
    ) {
      if (this.#isStopped) return;
      if (this.whyGone === undefined) return this.#awaitReservation(this.node, error);
    }
    if (config.rejoin === undefined || this.others.length === 0) return failed(error);
    if (this.#isStopped) return failed(error, isCorruption(error));
    if (this.whyGone !== undefined) return this.#beginAnew();
    if (isNoSpace(error) && this.#deleteSpareDirectories()) {
      this.#leave();
      return this.#orFail(() => this.#reopen());
    }
    // The leader may have removed this rejoining learner before the server heard that it was admitted. If so, rejoin again.
    const wasDropped = error instanceof LostDirectory && this.#state.kind === "open";
    if (!wasDropped && (!isLoss(error) || this.node === undefined)) return failed(error);
    if (isCorruption(error)) this.#note("unusable", error);
    this.#leave();
    this.#askApproval(error);
  }

  /** Ends all asking and waiting. The caller stops the node. */
  stop(): void {
    this.#isStopped = true;
    this.#stopAsking();
    this.#stopWaiting();
    this.#dropSeed();
  }

  /** Closes the directory, and releases its lock. */
  close(isInOrder: boolean): void {
    try {
      this.#directory?.close(isInOrder);
    } finally {
      this.#lock.release();
    }
  }

  get #directory(): DataDirectory | undefined {
    return "directory" in this.#state ? this.#state.directory : undefined;
  }

  get #formation(): Formation | undefined {
    return this.#asking instanceof Formation ? this.#asking : undefined;
  }

  get #opened(): State & { readonly kind: "open" } {
    assert(this.#state.kind === "open", "the directory is open, and no node runs on it");
    return this.#state;
  }

  /** The servers that may know the cluster. */
  get others(): Address[] {
    const { config, join } = this.#options;
    const own = ownServer(config);
    const all = [
      ...(join === undefined ? [] : [join]),
      ...config.servers.map((server) => joinAddressOf(own, server)),
      ...(this.node?.replica.addresses.joinAddresses ?? this.#lastMembers),
    ];
    return all.filter((address) => placeOf(address) !== placeOf(joinAddressOf(own, own)));
  }

  #open(): void {
    const { env, config, join, level, log } = this.#options;
    const mark = finishInterrupted(env.disk, config.dataDir);
    setForceSpent(env.disk, config.dataDir, config.forceNewCluster === true);
    try {
      if (config.rejoin !== undefined && mark?.stage === "unusable") throw corruptionOf(mark);
      const directory = openDataDirectory(
        env,
        config,
        join !== undefined,
        (line) => log("warn", line),
        level,
      );
      this.#state = { kind: "open", directory, mark };
    } catch (error) {
      this.#state = { kind: "lost", loss: this.#asLoss(error) };
    }
  }

  /** Returns the error if a rejoin can mend its cause, and throws it otherwise. */
  #asLoss(error: unknown): KvraftError {
    if (this.#options.config.rejoin === undefined || this.others.length === 0 || !isLoss(error)) throw error;
    // A directory that was prepared from a backup has no member to replace.
    const old = this.#oldIdentity;
    if (old?.origin !== undefined && old.state !== "formed") throw error;
    return error;
  }

  get #oldIdentity(): DirectoryIdentity | undefined {
    try {
      return readIdentity(this.#options.env.disk, this.#options.config.dataDir);
    } catch (error) {
      if (isLoss(error)) return undefined;
      throw error;
    }
  }

  #begin(): void {
    const { config, join } = this.#options;
    if (this.#state.kind === "lost") return this.#askApproval(this.#state.loss);
    const { directory, mark } = this.#opened;
    const { identity } = directory;
    settleSeed(this.#options.env, config.dataDir);
    const isEmpty = identity.state === "alone" && identity.origin === undefined;
    if (identity.state === "formed" || identity.state === "joined") this.#startNode(identity);
    else if (config.rejoin !== undefined && mark?.stage === "empty") this.#join(mark.clusterId);
    else if (join === undefined && !(isEmpty && membershipSettingsOf(config).state === "existing"))
      this.#form();
    else this.#join(undefined);
  }

  #reopen(): void {
    this.#withRoom(() => this.#open());
    this.#begin();
  }

  #beginAnew(): void {
    const { config, env, join, log, failed } = this.#options;
    // A list of one server finds no cluster, and would offer to form a second one. A restart may read a longer list.
    const gone = config.servers.length === 1 && join === undefined ? this.whyGone : undefined;
    if (gone !== undefined) return failed(gone);
    log(
      "error",
      `"${config.dataDir}" was removed, moved or replaced: this server begins anew with what is there now`,
    );
    this.#leave();
    this.#timer = env.clock.after(reopenAfterMs, () =>
      this.#orFail(() => {
        this.#lock.release();
        this.#lock = { release() {} };
        this.#lock = openDirectory(env.disk, config.dataDir, "use");
        this.#reopen();
      }),
    );
  }

  /** Runs `work`. If the disk is full, deletes the files that nobody needs, and runs it again. */
  #withRoom(work: () => void): void {
    try {
      work();
    } catch (error) {
      if (!this.#makesRoom(error)) throw error;
      work();
    }
  }

  /** Returns whether `error` says that the disk is full, and the start has freed some space. */
  #makesRoom(error: unknown): boolean {
    const { env, config } = this.#options;
    return isNoSpace(error) && (this.#deleteSpareDirectories() || releaseReserves(env.disk, config.dataDir));
  }

  /** Returns whether there were directories that were set aside and could be deleted. */
  #deleteSpareDirectories(): boolean {
    const { env, config, log } = this.#options;
    const paths = deleteSpareDirectories(env.disk, config.dataDir);
    for (const path of paths)
      log(
        "warn",
        `Deleted the files in "${path}", because the disk is full; all other voters have their content`,
      );
    return paths.length > 0;
  }

  #startNode(identity: Identity): void {
    const { env, config, makeNode, changed } = this.#options;
    const { directory, mark } = this.#opened;
    // Ignore errors that an earlier node reports after its data directory was closed.
    const whileOwn = (run: (error: KvraftError) => void) => (error: KvraftError) => {
      if (this.#directory === directory) run(error);
    };
    const { source = this.#options.openSource(), spooled } = this.#seed?.handOver() ?? {};
    this.#seed = undefined;
    let node: Node;
    try {
      node = makeNode({
        identity,
        directory,
        source,
        spooled,
        failed: whileOwn((error) => this.fail(error)),
        retired: whileOwn((error) => this.#retired(error)),
        becameFull: () => this.#orFail(() => this.#deleteSpareDirectories()),
      });
    } catch (error) {
      spooled?.close();
      source?.close();
      if (this.#makesRoom(error)) {
        this.#leave();
        return this.#reopen();
      }
      const loss = this.#asLoss(error);
      this.#leave();
      return this.#askApproval(loss);
    }
    this.#state = { kind: "running", directory, node };
    this.#joinErrors = new JoinErrors();
    if (mark?.stage === "retired" && mark.oldId === identity.nodeId)
      node.replica.metCorruption(corruptionOf(mark));
    else if (mark !== undefined) removeMark(env.disk, config.dataDir);
    // When clients connect again, the handshake gives them the cluster id and the members.
    changed("the server is a member of a cluster now", "clients");
  }

  #form(): void {
    const { env, config, level, log } = this.#options;
    const { directory } = this.#opened;
    const membership = membershipSettingsOf(config);
    const rejoins = config.rejoin !== undefined;
    // Each server reports the highest feature level that it may use. The new cluster starts at the lowest of these.
    const levelMax = Math.min(level, config.levelMax ?? level);
    const mayReserve = !rejoins && directory.identity.origin === undefined && levelMax >= reservationLevel;
    const isStandby = config.standby !== undefined && directory.identity.origin === undefined;
    const formation = new Formation({
      env,
      directory: config.dataDir,
      dialect: config.dialect,
      servers: foundingServers(config, directory.identity),
      identity: directory.identity,
      level: levelMax,
      profile: ownProfile(config, level),
      membership,
      majority: membership.formation === "majority" && mayReserve && !isStandby ? this.#majority : undefined,
      rejoins,
      hasLog: directory.hasLog,
      seed: isStandby ? () => this.#beginSeed() : undefined,
      store: (identity) => {
        directory.store(identity);
        if (this.#seed !== undefined) endSeed(env.disk, config.dataDir);
      },
      newId: () => newId(env),
      log: (line) => log("info", line),
      bootstrap: (identity, done) => directory.bootstrap(identity, done),
      found: (clusterId) => {
        this.#join(clusterId);
        this.#timer = env.clock.after(searchAgainMs, () => this.#form());
      },
    });
    this.#run(formation, (identity) => {
      log("info", `the cluster ${identity.clusterId} is formed`);
      if (identity.origin === undefined)
        log("info", `created a new, empty database in ${JSON.stringify(config.dataDir)}`);
      for (const absent of isSeeded(identity) ? [] : identity.members.reserved)
        log(
          "warn",
          `${titleOf(absent)} was absent, and joins when it comes; until then the cluster tolerates fewer failures`,
        );
      this.#startNode(identity);
    });
  }

  #beginSeed(): Promise<Origin | undefined> {
    const { env, config, openSource, log } = this.#options;
    this.#seed = new Seed(env, config, openSource()!, log);
    return this.#seed.run();
  }

  #dropSeed(): void {
    this.#seed?.stop();
    this.#seed = undefined;
  }

  #join(clusterId: string | undefined): void {
    const { config, join, log } = this.#options;
    const { directory, mark } = this.#opened;
    const oldId = mark?.stage === "empty" ? mark.oldId : noId;
    const isLate = clusterId !== undefined && config.rejoin === undefined;
    const needsReservation = isLate || membershipSettingsOf(config).state === "existing";
    const rejoin = config.rejoin && {
      ...config.rejoin,
      oldId,
      mayBeNew: clusterId === undefined && !needsReservation,
    };
    const isOwn = join !== undefined && placeOf(join) === placeOf(config.servers[config.me]!);
    const via = join !== undefined && rejoin === undefined && !isOwn ? [join] : this.others;
    if (via.length === 0)
      throw new KvraftError(
        "CONFIG",
        join === undefined
          ? 'Cannot join: the state of the cluster is "existing", and the list of servers has no other; list the members'
          : "Cannot join: --join is this server's own address, and the list of servers has no other; name a member",
      );
    this.#ask(
      adminCalls.join,
      {
        via: () => via,
        nodeId: this.identity.nodeId,
        needsReservation,
        errors: this.#joinErrors,
        rejoin,
        ...(clusterId && { clusterId }),
      },
      ({ clusterId, hasPredecessor, claimedId }) => {
        if (isLate && claimedId === undefined)
          throw new LostDirectory({
            action: "join",
            problem: `"${config.dataDir}" is a copy from before its node became a member`,
            advice: advice.replaceNode,
          });
        const identity = directory.joined(clusterId, claimedId as NodeId | undefined);
        if (claimedId !== undefined) {
          log("info", `this server has claimed the reserved member ${claimedId} of cluster ${clusterId}`);
          return this.#startNode(identity);
        }
        const next = hasPredecessor
          ? "it replaces its earlier member when it has caught up"
          : rejoin !== undefined && hasPredecessor === undefined
            ? `the leader is too old to replace its earlier member, so run "kvraft member replace OLD=${identity.nodeId}"`
            : 'make it a voter with "member add" or "member replace"';
        log(
          rejoin === undefined ? "info" : "warn",
          `this server is a learner of cluster ${clusterId} now; ${next}`,
        );
        this.#startNode(identity);
      },
    );
  }

  #retired(error: KvraftError): void {
    if (this.#isStopped) return;
    if (this.whyGone !== undefined) return this.#beginAnew();
    this.#note("retired", error);
    this.node!.retire();
    this.#options.changed("a file of this server is corrupt", "clients");
    this.#askApproval(error);
  }

  /** Marks the directory, so that the next start need not find the corruption again. */
  #note(stage: "retired" | "unusable", damage: KvraftError): void {
    const { env, config } = this.#options;
    const { nodeId, clusterId } = this.identity;
    try {
      writeMark(env.disk, config.dataDir, { stage, why: withoutAdvice(damage), oldId: nodeId, clusterId });
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
    }
  }

  #awaitReservation({ replica }: Node, removal: NodeRemoved): void {
    const { env, config, level, log } = this.#options;
    const { identity } = replica;
    const { nodeId, clusterId } = identity;
    const listed = replica.members.inForce.list.flatMap(
      (member) => parseAddress(peerAddressIn(member)) ?? [],
    );
    const known = [...config.servers.map(peerAddressOf), ...listed];
    const others = new Map(known.map((address) => [placeOf(address), address]));
    others.delete(placeOf(peerAddressOf(ownServer(config))));
    // A learner that has received nothing must not replace the earlier files, which may be the last sound copy.
    const folder = replica.driver.applied.index > 0 ? names.setAside : names.setAsideLearner;
    this.#leave("this server was removed from the cluster");
    log("warn", `${removedStage}. Node ${nodeId} of cluster ${clusterId} has stopped, and its files stay`);
    const why = withoutAdvice(removal);
    // The mark names no old node, because the leader would refuse its successor for good if the reservation is withdrawn.
    const mark = { stage: "clearing", why, oldId: noId, clusterId, folder, isSpare: true } as const;
    const wait = new ReservationWait({
      env,
      identity,
      profile: ownProfile(config, level),
      others: [...others.values()],
      reserved: () => this.#orFail(() => this.#setAside(mark, nodeId)),
    });
    this.#state = { kind: "removed", wait };
    // A node that a rejoin has replaced is removed too, but its address gets no reservation.
    if (config.rejoin !== undefined && this.others.length > 0) this.#pollApproval(why);
  }

  #stopWaiting(): void {
    if (this.#state.kind === "removed") this.#state.wait.stop();
  }

  #askApproval(loss: KvraftError): void {
    const why = withoutAdvice(loss);
    this.#options.log(
      "error",
      `${why}. This server asks the cluster for approval to set its data directory aside, and to rejoin`,
    );
    this.#pollApproval(why);
  }

  #pollApproval(why: string): void {
    const { config, env } = this.#options;
    this.#orFail(() => {
      const { nodeId: oldId = noId, clusterId = noId } =
        this.node?.replica.identity ?? this.#oldIdentity ?? {};
      const rejoin = { ...config.rejoin!, oldId, mayBeNew: false };
      const asked = { via: () => this.others, nodeId: this.identity.nodeId, rejoin, clusterId };
      const askLater = (): void => {
        this.#timer = env.clock.after(joinRetryMs, () => this.#orFail(ask));
      };
      const ask = (): void => {
        const before = this.node?.replica.members.inForce;
        this.#ask(adminCalls.approval, asked, ({ clusterId, wasVoter, allHold }) => {
          const now = this.node?.replica.members.inForce;
          if (wasVoter && mayBeWithdrawn(oldId, before, now)) return askLater();
          const folder = wasVoter ? names.setAside : names.setAsideLearner;
          this.#setAside({ stage: "clearing", why, oldId, clusterId, folder, isSpare: allHold });
        });
      };
      ask();
    });
  }

  #setAside(mark: RejoinMark, oldId = mark.oldId): void {
    const { env, config, log } = this.#options;
    if (this.whyGone !== undefined) return this.#beginAnew();
    this.#leave();
    try {
      this.#withRoom(() => writeMark(env.disk, config.dataDir, mark));
    } catch (error) {
      // A person has removed the directory while this server waited.
      if (error instanceof KvraftError && error.code === "NOT_FOUND") return this.#beginAnew();
      throw error;
    }
    log(
      "warn",
      `Setting the files of node ${oldId} aside, in "${config.dataDir}/${mark.folder}"; delete them when ` +
        "the cluster is healthy",
    );
    this.#reopen();
  }

  #ask<Joined>(
    call: AdminCall<Join, Joined>,
    asked: Omit<JoiningOptions, "env" | "address" | "level" | "log">,
    answered: (joined: Joined) => void,
  ): void {
    const { env, config, level, log } = this.#options;
    const joining = new Joining(call, {
      ...asked,
      env,
      address: ownServer(config),
      level,
      log: (line) => log("info", line),
    });
    this.#run(joining, answered);
  }

  #run<Outcome>(asking: Asking<Outcome>, next: (outcome: Outcome) => void): void {
    this.#stopAsking();
    this.#asking = asking;
    asking
      .run()
      .then((given) => {
        if (this.#asking !== asking) return;
        this.#stopAsking();
        next(given);
      })
      .catch((error: unknown) => {
        // The leader approves no rejoin of a node that a command has removed. A reservation may still come.
        if (this.#state.kind === "removed") this.#options.log("debug", asKvraftError(error).message);
        else if (error instanceof LostDirectory) this.fail(error);
        else this.#options.failed(asKvraftError(error));
      });
  }

  #orFail(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#options.failed(asKvraftError(error));
    }
  }

  #stopAsking(): void {
    this.#timer?.cancel();
    this.#asking?.stop();
    this.#asking = undefined;
  }

  /** Stops the node, and closes the directory without writing to it. */
  #leave(why = "this server has lost its data directory"): void {
    const [node, directory] = [this.node, this.#directory];
    this.#lastMembers = node?.replica.addresses.joinAddresses ?? this.#lastMembers;
    this.#stopAsking();
    this.#stopWaiting();
    this.#dropSeed();
    this.#state = { kind: "closed" };
    node?.abandon();
    directory?.close(false);
    this.#options.changed(why, "all");
  }
}

/**
 * Whether the leader may have withdrawn the approval while its answer was under way, and counted on this node's log for the
 * approval of another member. The node's configuration has then changed since its request, and lacks the approval.
 *
 * An unchanged configuration need not have the approval. The entry may never arrive: a node whose store has failed cannot
 * install a snapshot.
 */
function mayBeWithdrawn(nodeId: string, before: Members | undefined, now: Members | undefined): boolean {
  const own = now?.list.find((member) => member.nodeId === nodeId);
  return now !== before && own !== undefined && own.mayLeave === undefined;
}

function stageOfLearner(members: Members, nodeId: NodeId): string | undefined {
  const own = members.list.find((member) => member.nodeId === nodeId);
  if (own?.role !== "learner" || own.claimant !== undefined) return undefined;
  const predecessor = predecessorOf(members, own);
  if (predecessor !== undefined)
    return `This server has rejoined, and replaces ${nameOf(predecessor)} when it has caught up and that member is silent`;
  // Find the voter that this learner should replace. A leader of 0.5.0 adds a rejoining server as an ordinary learner.
  const earlier = placesOf(members, noId, own).find(({ role }) => role === "voter");
  if (earlier === undefined) return undefined;
  const command = `kvraft member replace ${earlier.nodeId}=${nodeId}`;
  return `This server has rejoined, but cannot replace ${nameOf(earlier)} by itself; run "${command}"`;
}

function corruptionOf({ why }: RejoinMark): KvraftError {
  return new KvraftError("CORRUPTION", { problem: why, advice: advice.replaceNode });
}

function isLoss(error: unknown): error is KvraftError {
  return error instanceof LostDirectory || isCorruption(error);
}

export function asKvraftError(error: unknown): KvraftError {
  if (error instanceof KvraftError) return error;
  throw new Error(messageOf(error), { cause: error });
}
