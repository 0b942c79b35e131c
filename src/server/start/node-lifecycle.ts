import { type Address, parseAddress, placeOf } from "../../address/address.ts";
import { adminCalls } from "../../api/admin-calls.ts";
import type { AdminCall } from "../../api/call.ts";
import type { Join } from "../../api/calls/members.ts";
import type { Logger } from "../../config/config.ts";
import { peerAddressOf, type ServerConfig } from "../../config/config.ts";
import { membershipSettingsOf } from "../../config/defaults.ts";
import type { Timer } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { advice } from "../../lib/advice.ts";
import { assert } from "../../lib/assert.ts";
import { isCorruption, isLoss } from "../../lib/corrupt-file.ts";
import { KvraftError, LostDirectory, messageOf, withoutAdvice } from "../../lib/error.ts";
import { names } from "../../offline/layout.ts";
import { corruptionOf, LockedDirectory, type Opened } from "../../offline/locked-directory.ts";
import { endSeed, settleSeed } from "../../offline/seed-files.ts";
import { type RejoinMark, removeMark } from "../../offline/set-aside.ts";
import type { NodeId } from "../../raft/types.ts";
import type { DataDirectory } from "../../replica/datadir/data-directory.ts";
import { aloneIdentity, type Identity, type Origin } from "../../replica/datadir/identity.ts";
import { newId } from "../../replica/datadir/ids.ts";
import type { Members } from "../../replica/members/members.ts";
import {
  joinAddressOf,
  ownProfile,
  ownServer,
  peerAddressIn,
  titleOf,
} from "../../replica/members/profile.ts";
import { ForeignDials } from "../../replica/peers/foreign-dials.ts";
import { type Hello, noId } from "../../rpc/hello.ts";
import type { StandbySource } from "../../standby/source.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import type { Node, NodeOptions } from "../node.ts";
import { Formation, type FormationOptions, foundingServers } from "./formation.ts";
import { answerFormed, formatServer, isSeeded, reservedFor } from "./formation-answers.ts";
import { Majority } from "./formation-majority.ts";
import type { FormReply, FormRequest } from "./formation-messages.ts";
import { JoinErrors } from "./join-errors.ts";
import { Joining, type JoiningOptions, joinRetryMs } from "./joining.ts";
import {
  type JoinStep,
  mayRejoin,
  nextStep,
  type StartSettings,
  type StartStep,
  stepAfter,
} from "./next-step.ts";
import { ReservationWait } from "./reservation-wait.ts";
import { Seed } from "./seed.ts";
import { joinedLine, removedStage, type StartState, stageOf, warnOfShortList } from "./start-report.ts";

export interface NodeLifecycleOptions {
  readonly env: Env;
  readonly config: ServerConfig;
  readonly level: FeatureLevel;
  readonly join: Address | undefined;
  readonly log: Logger;
  readonly checkNewCluster: FormationOptions["checkNewCluster"];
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

/** A Formation or a Joining. */
interface Asking<Outcome> {
  run(): Promise<Outcome>;
  stop(): void;
}

type State =
  | { readonly kind: "closed" }
  | Opened
  /** The node was removed, and the server waits until its address is reserved again. */
  | { readonly kind: "removed"; readonly wait: ReservationWait }
  | { readonly kind: "running"; readonly directory: DataDirectory; readonly node: Node };

/**
 * Takes the steps that next-step.ts decides, from the data directory of a server to a running node.
 *
 *     an empty directory --> Formation or Joining --> Node
 *     with `rejoin`: a corrupt directory --> Joining asks for approval --> set aside --> Joining --> Node, as a learner
 *     first with `whenRemoved: wait`: a removed node --> ReservationWait --> set aside --> Joining --> Node
 *
 * A node that finds corruption while it runs keeps running while it asks for the approval.
 */
export class NodeLifecycle {
  readonly #options: NodeLifecycleOptions;
  readonly #locked: LockedDirectory;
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
  readonly #foreignDials: ForeignDials;
  #yields = false;

  constructor(options: NodeLifecycleOptions) {
    const { env, config, log } = options;
    this.#options = options;
    this.#majority = new Majority(env.clock);
    this.#foreignDials = new ForeignDials(env.clock);
    this.#locked = new LockedDirectory(env, config, log);
    this.#standIn = aloneIdentity(config.me, (config.rejoin === undefined ? noId : newId(env)) as NodeId);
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

  get yields(): boolean {
    return this.#yields;
  }

  /** The node, unless it has retired or yields to another cluster. */
  get servingNode(): Node | undefined {
    return this.#yields || this.node?.replica.driver.isRetired === true ? undefined : this.node;
  }

  /** An error if the data directory was removed or replaced. */
  get whyGone(): KvraftError | undefined {
    return this.#directory?.whyGone;
  }

  get isWriting(): boolean {
    return this.#directory?.isWriting === true;
  }

  get startState(): StartState {
    return {
      rejoins: this.#options.config.rejoin !== undefined,
      nodeId: this.identity.nodeId,
      isRemoved: this.#state.kind === "removed",
      isOpen: this.#state.kind === "open",
      members: this.servingNode?.replica.members.inForce,
      seeding: this.#seed?.stage,
      forming: this.#formation?.waitReason,
      refused: this.#asking instanceof Joining ? this.#asking.errors.main : undefined,
      joinRefused: this.#joinErrors.main,
      twoClusters: this.node && this.#foreignDials.conditionOf(this.node.replica, this.#yields),
    };
  }

  /** Locks and opens the directory. Throws a KvraftError if it cannot be used. */
  open(): void {
    this.#locked.lock();
    this.#open();
  }

  /** Starts what the directory needs. Throws a KvraftError if its node cannot start. */
  begin(): void {
    const { config, join, log } = this.#options;
    if (join === undefined) warnOfShortList(config, log);
    this.#begin();
  }

  /** Called for each hello of a trusted peer. A member of another cluster may miss this server. */
  heard(hello: Hello): void {
    const dialler = this.#isStopped ? undefined : this.#foreignDials.hears(hello, this.identity.clusterId);
    if (dialler === undefined) return;
    const { clusterId, address } = dialler;
    const { state, origin } = this.identity;
    const isSearching = this.#formation !== undefined && state === "alone" && origin === undefined;
    if (!isSearching || this.#options.config.rejoin === undefined || this.others.length > 0)
      return this.checkForeignDials();
    this.#lastMembers = [address];
    this.#orFail(() => this.#found(clusterId));
  }

  /** Begins or ends to yield. The server keeps running, because a supervisor would restart it until it wins. */
  checkForeignDials(): void {
    const yields = this.node !== undefined && this.#foreignDials.isYieldedTo(this.node.replica);
    if (yields === this.#yields) return;
    this.#yields = yields;
    const { message, remedy } = (yields && this.startState.twoClusters) || {};
    this.#options.log("warn", yields ? `${message}. ${remedy}` : "This server serves clients again");
    this.#options.changed(message ?? "the server serves clients again", "clients");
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
    const problem = this.node === undefined ? (stageOf(this.startState) ?? joins) : undefined;
    return problem === undefined ? reply : { ...reply, accepted: false, text: problem };
  }

  /** Handles an error that ends the present node. The server ends too, unless a rejoin can mend the cause. */
  fail(error: KvraftError): void {
    const { kind } = this.#state;
    const directory = kind === "open" || kind === "running" ? kind : "other";
    const situation = { directory, isGone: this.whyGone !== undefined, isStopping: this.#isStopped } as const;
    const step = stepAfter(error, situation, this.#settings);
    if (step === "await reservation") this.#awaitReservation(this.node!, error);
    else if (step === "begin anew") this.#beginAnew();
    else if (step === "free space" && this.#locked.deleteSpareFiles()) {
      this.#leave();
      this.#orFail(() => this.#reopen());
    } else if (step === "ask") {
      if (isCorruption(error)) this.#markCorrupt("unusable", error);
      this.#leave();
      this.#askApproval(error);
    } else if (step !== "nothing") this.#options.failed(error, step === "end until repair");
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
      this.#locked.unlock();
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

  get #settings(): StartSettings {
    return { config: this.#options.config, join: this.#options.join, others: this.others };
  }

  #open(): void {
    this.#state = this.#locked.open(this.#options.join !== undefined, this.#options.level);
    // Refuse before any port is opened.
    const step = this.#state.kind === "lost" ? this.#nextStep() : undefined;
    if (step?.kind === "refuse") throw step.error;
  }

  #nextStep(answer?: string): StartStep {
    const contents =
      this.#state.kind === "lost"
        ? { loss: this.#state.loss, old: this.#options.config.rejoin && this.#locked.oldIdentity }
        : { identity: this.#opened.directory.identity, mark: this.#opened.mark };
    return nextStep(contents, this.#settings, answer);
  }

  #take(step: StartStep): void {
    if (step.kind === "run") this.#startNode();
    else if (step.kind === "form") this.#form();
    else if (step.kind === "join") this.#join(step);
    else if (step.kind === "ask") this.#askApproval(step.loss);
    else throw step.error;
  }

  #begin(): void {
    if (this.#state.kind === "open") settleSeed(this.#options.env, this.#options.config.dataDir);
    this.#take(this.#nextStep());
  }

  #reopen(): void {
    this.#open();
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
        this.#locked.lock();
        this.#reopen();
      }),
    );
  }

  #startNode(): void {
    const { env, config, makeNode, changed } = this.#options;
    const { directory, mark } = this.#opened;
    const { identity } = directory;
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
        becameFull: () => this.#orFail(() => this.#locked.deleteSpareFiles()),
      });
    } catch (error) {
      spooled?.close();
      source?.close();
      if (this.#locked.freesSpaceAfter(error)) {
        this.#leave();
        return this.#reopen();
      }
      if (!isLoss(error)) throw error;
      const step = nextStep({ loss: error, old: identity }, this.#settings);
      if (step.kind === "ask") this.#leave();
      return this.#take(step);
    }
    this.#state = { kind: "running", directory, node };
    this.#joinErrors = new JoinErrors();
    if (mark?.stage === "retired" && mark.oldId === identity.nodeId)
      node.replica.handleCorruption(corruptionOf(mark));
    else if (mark !== undefined) removeMark(env.disk, config.dataDir);
    this.checkForeignDials();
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
    const mayReserve = !rejoins && directory.identity.origin === undefined;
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
      checkNewCluster: this.#options.checkNewCluster,
      seed: isStandby ? () => this.#beginSeed() : undefined,
      store: (identity) => {
        directory.store(identity);
        if (this.#seed !== undefined) endSeed(env.disk, config.dataDir);
      },
      newId: () => newId(env),
      log: (line) => log("info", line),
      bootstrap: (identity, done) => directory.bootstrap(identity, done),
      found: (clusterId) => this.#found(clusterId),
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
      this.#startNode();
    });
  }

  #found(clusterId: string): void {
    this.#take(this.#nextStep(clusterId));
    this.#timer = this.#options.env.clock.after(searchAgainMs, () => this.#form());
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

  #join({ via, clusterId, needsReservation, isLate, rejoin }: JoinStep): void {
    const { config, log } = this.#options;
    const { directory } = this.#opened;
    const { nodeId } = directory.identity;
    const asked = { via: () => via, nodeId, needsReservation, errors: this.#joinErrors, rejoin };
    this.#ask(adminCalls.join, { ...asked, ...(clusterId && { clusterId }) }, (answer) => {
      const claimedId = answer.claimedId as NodeId | undefined;
      if (isLate && claimedId === undefined)
        throw new LostDirectory({
          action: "join",
          problem: `"${config.dataDir}" is a copy from before its node became a member`,
          advice: advice.replaceNode,
        });
      directory.joined(answer.clusterId, claimedId);
      const isRepair = rejoin !== undefined && claimedId === undefined;
      log(isRepair ? "warn" : "info", joinedLine(answer));
      this.#startNode();
    });
  }

  #retired(error: KvraftError): void {
    if (this.#isStopped) return;
    if (this.whyGone !== undefined) return this.#beginAnew();
    this.#markCorrupt("retired", error);
    this.node!.retire();
    this.#options.changed("a file of this server is corrupt", "clients");
    this.#askApproval(error);
  }

  #markCorrupt(stage: "retired" | "unusable", corruption: KvraftError): void {
    const { nodeId, clusterId } = this.identity;
    this.#locked.markCorrupt({ stage, why: withoutAdvice(corruption), oldId: nodeId, clusterId });
  }

  #awaitReservation({ replica }: Node, removal: KvraftError): void {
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
    if (mayRejoin(this.#settings)) this.#pollApproval(why);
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
        this.node?.replica.identity ?? this.#locked.oldIdentity ?? {};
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
    const { config, log } = this.#options;
    if (this.whyGone !== undefined) return this.#beginAnew();
    this.#leave();
    if (!this.#locked.markForClearing(mark)) return this.#beginAnew();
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
    this.#yields = false;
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

export function asKvraftError(error: unknown): KvraftError {
  if (error instanceof KvraftError) return error;
  throw new Error(messageOf(error), { cause: error });
}
