import { formatAddress, placeOfText } from "../../address/address.ts";
import type { MembershipSettings } from "../../config/config.ts";
import { type ListedServer, peerAddressOf, type ServerConfig } from "../../config/config.ts";
import type { Clock } from "../../env/clock.ts";
import type { Net } from "../../env/net/net.ts";
import { Scope, Task } from "../../env/tasks/scope.ts";
import { addAgain, advice, type Dialect, joined, worded } from "../../lib/advice.ts";
import { assert } from "../../lib/assert.ts";
import { ByteReader, DecodeError } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
import { shellWord } from "../../lib/text.ts";
import type { NodeId } from "../../raft/types.ts";
import { aloneIdentity, type Identity, type Origin } from "../../replica/datadir/identity.ts";
import { type Member, membersOf } from "../../replica/members/members.ts";
import { type Profile, profileOf } from "../../replica/members/profile.ts";
import { ClientEnd } from "../../rpc/client-end.ts";
import { makeHello, noId } from "../../rpc/hello.ts";
import { method } from "../../rpc/method.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import {
  differenceOfDirectories,
  disagreementWith,
  formatServer,
  formatServers,
  isSeeded,
  mayAwait,
  originChecksum,
  whyForeign,
} from "./formation-answers.ts";
import type { Majority } from "./formation-majority.ts";
import {
  decodeFormReply,
  encodeFormRequest,
  type FormReplies,
  type FormReply,
  type FormRequest,
} from "./formation-messages.ts";

export interface FormationOptions {
  readonly env: { readonly clock: Clock; readonly net: Net };
  readonly directory: string;
  readonly dialect: Dialect | undefined;
  readonly servers: readonly ListedServer[];
  readonly identity: Identity;
  /** The highest feature level (kv/DESIGN.md) that this server allows for the new cluster. */
  readonly level: FeatureLevel;
  readonly profile: Profile;
  readonly membership: MembershipSettings;
  /** Present if a majority of the servers may form the cluster. */
  readonly majority: Majority | undefined;
  /** With the setting `rejoin`, an empty directory forms a cluster only when a person asks. */
  readonly rejoins: boolean;
  /** Whether an earlier process has written the first log entries (`bootstrap`). Its proposed cluster is then final. */
  readonly hasLog: boolean;
  /** Present if the servers are to become a standby. It fills the store, or resolves with undefined if it was stopped. */
  readonly seed?: (() => Promise<Origin | undefined>) | undefined;
  /** Throws a KvraftError if this server must not propose a cluster without data. */
  readonly checkNewCluster: () => void;
  /** Returns when the identity is durable. */
  readonly store: (identity: Identity) => void;
  /** Returns a random id. */
  readonly newId: () => string;
  /** Logs which servers are still missing, and why. */
  readonly log: (line: string) => void;
  /**
   * Writes the new cluster's first log entries (its members and feature level) to disk, and then calls `done`. Only after
   * that does the server mark its data directory as "formed". So a formed directory has these entries, even after a crash.
   */
  readonly bootstrap: (identity: Identity, done: (error?: Error) => void) => void;
  /** Called if the other servers already have a cluster that this server may join. `run` then never settles. */
  readonly found: (clusterId: string) => void;
}

/** `kvraft form` counts for this many ms, and repeats its request until the cluster is formed. */
const askedMs = 2000;
/** Until the cluster is formed, the other servers are polled with a pause of this many milliseconds between rounds. */
const askEveryMs = 200;
/** The timeout of one formation request to another server, in ms. */
const askTimeoutMs = 1000;
/** This server waits this many ms before it logs why another server is unreachable. That server may still be starting. */
const explainAfterMs = 5000;
/** While a server stays unreachable, an unchanged connection error is logged again at this interval, in ms. */
const explainEveryMs = 60_000;
/** A proposal that some voter has not stored after this many ms is withdrawn. */
const withdrawAfterMs = 3000;
const sameSetting = "give all servers the setting standby.of, or none";

/**
 * Forms a cluster from a list of servers, at their first start:
 *
 * 1. The first server of the list checks that all others have the same list and the same data (none, or the same backup).
 * 2. The first server creates a cluster id, and enters the state "forming".
 * 3. It sends the cluster id and the members to the others, which store them and enter "forming".
 * 4. When all have done so, the first server enters "formed". Each other server enters "formed" when it gets a reply from a
 *    server in that state.
 *
 * Each server writes its state to disk before announcing it, so formation can continue after a crash.
 *
 * With `majority`, the lowest place that is present does the same with those that are present, and reserves members for the
 * others. Until step 4 it may withdraw its proposal. DESIGN.md says why that is safe.
 *
 * The first server of a standby seeds its store after step 1, and is the only voter. The others claim reserved members.
 *
 * A new server stops if the cluster is already formed and has reserved no member for it, because it may really be a member
 * that has lost its data directory. Such a member has forgotten entries that it acknowledged, so it must not vote again.
 */
export class Formation {
  readonly #options: FormationOptions;
  readonly #ends = new Map<number, ClientEnd>();
  readonly #done = Promise.withResolvers<Identity>();
  readonly #scope: Scope;
  #identity: Identity;
  #waitingFor = "";
  /** When this process has first seen its present state, in monotonic ms. */
  #sinceMs: number;
  /**
   * Until when `kvraft form` counts: if run against this server (`#askedUntilMs`), and against any server
   * (`#allowedUntilMs`).
   */
  #askedUntilMs = 0;
  #allowedUntilMs = 0;
  /** The error text of each server that refused the last connection attempt, by its index in the list of servers. */
  readonly #refusedDials = new Map<number, string>();
  /** For each unreachable server: when it became unreachable or its reason was last logged, and that reason. */
  readonly #explained = new Map<number, { readonly atMs: number; readonly reason?: string }>();

  constructor(options: FormationOptions) {
    this.#options = options;
    this.#identity = options.identity;
    const { env, servers, identity } = options;
    this.#scope = new Scope(env.clock);
    this.#sinceMs = env.clock.monotonicMs();
    const hello = makeHello({ clusterId: noId, nodeId: identity.nodeId, role: "peer", purpose: "form" });
    servers.forEach((server, place) => {
      if (place !== identity.place) this.#ends.set(place, new ClientEnd(env, peerAddressOf(server), hello));
    });
  }

  /**
   * Resolves when the cluster is formed, with the identity of this server: its node id, the cluster id and the members.
   * Rejects with a KvraftError when this server cannot take part.
   */
  run(): Promise<Identity> {
    const { state, origin } = this.#identity;
    const isDecided = isSeeded(this.#identity) || (origin === undefined && this.#options.hasLog);
    if (state === "forming" && isDecided) this.#finish();
    else new Task(this.#scope, () => this.#round().then(() => askEveryMs)).run();
    return this.#done.promise;
  }

  /** Called for each request of `kvraft form`. */
  allow(): void {
    this.#askedUntilMs = this.#allowedUntilMs = this.#options.env.clock.monotonicMs() + askedMs;
  }

  /** What a server with `rejoin` waits for. */
  get waitReason(): string {
    return this.#waitingFor;
  }

  /** Stops sending requests and closes the connections. Does not settle the promise that `run` returned. */
  stop(): void {
    this.#scope.close();
    for (const end of this.#ends.values()) void end.close();
  }

  /**
   * Answers another server's request to form a cluster. The request may propose a cluster id and a list of members. If this
   * server accepts them, it saves them to disk before it replies.
   */
  answer(request: FormRequest): FormReply {
    const refusal = this.#accept(request);
    const { place, nodeId, state, clusterId } = this.#identity;
    const backup = originChecksum(this.#identity);
    const isStandby = refusal === undefined && this.#options.seed !== undefined;
    const accepted = refusal === undefined && !isStandby;
    const own = formatServer(this.#options.servers[place]!);
    const text = isStandby ? `${own} is to become a standby; ${sameSetting}` : (refusal ?? "");
    const isAsked = this.#options.env.clock.monotonicMs() < this.#askedUntilMs;
    return {
      place,
      nodeId,
      backup,
      state,
      clusterId,
      accepted,
      text,
      level: this.#options.level,
      ...(isAsked && { isAsked }),
      ...(this.#takesMajority && { stance: "majority" }),
      ...(isStandby && state === "alone" && { stance: "standby" }),
    };
  }

  /**
   * Accepts or refuses another server's request to form a cluster. Returns the reason for a refusal, or undefined. If an
   * accepted request contains the new cluster's id and members, this server saves them.
   */
  #accept(request: FormRequest): string | undefined {
    const { servers, dialect } = this.#options;
    const disagreement = disagreementWith(servers, this.#identity, request, dialect);
    if (disagreement !== undefined) return disagreement;
    this.#options.majority?.asked(request);
    // Check `#mayForm` only for a request without a proposal: a proposal includes this node only if the node has accepted
    // before.
    if (request.prepare === undefined)
      return this.#mayForm ? undefined : 'With rejoin, a new cluster needs "kvraft form"';
    if (this.#options.seed !== undefined) return `This server is to become a standby; ${sameSetting}`;
    const { clusterId, members } = request.prepare;
    if (this.#identity.state !== "alone") {
      const isSame = this.#identity.clusterId === clusterId;
      return isSame ? undefined : `This server is already part of cluster ${this.#identity.clusterId}`;
    }
    const { nodeId } = this.#identity;
    if (members.list[0]?.nodeId !== request.nodeId) return "Only the first voter proposes a cluster";
    if (!this.#takesMajority && (request.place !== 0 || members.list.length !== servers.length))
      return "It forms a cluster only with all servers of the list";
    if (!members.incoming.includes(nodeId))
      return `Its directory was emptied while the cluster was formed; ${worded(advice.moveAll, dialect)} and start again`;
    this.#become({ ...this.#identity, state: "forming", clusterId, members });
    return undefined;
  }

  async #round(): Promise<void> {
    const [before, { servers }] = [this.#identity, this.#options];
    const { place, nodeId, clusterId, members } = before;
    const request = { place, nodeId, servers: formatServers(servers), backup: originChecksum(before) };
    const prepareOf = (other: number): FormRequest["prepare"] => {
      const isAbsent = members.reserved.some(({ address }) => address === formatAddress(servers[other]!));
      return this.#isProposer && !isAbsent ? { clusterId, members } : undefined;
    };
    const places = [...this.#ends.keys()];
    const replies = await Promise.all(
      places.map((each) => this.#askOne(each, { ...request, prepare: prepareOf(each) })),
    );
    if (this.#scope.isClosed) return;
    try {
      const given = replies.flatMap((reply, at) =>
        reply === undefined ? [] : [[places[at]!, reply] as const],
      );
      this.#conclude(new Map(given), before === this.#identity);
    } catch (error) {
      this.stop();
      this.#done.reject(error);
    }
  }

  async #askOne(place: number, request: FormRequest): Promise<FormReply | undefined> {
    const end = this.#ends.get(place)!;
    const result = await end.call(method.form, (body) => encodeFormRequest(body, request), askTimeoutMs);
    if (!result.ok && result.reason === "refused") this.#refusedDials.set(place, result.text);
    else this.#refusedDials.delete(place);
    if (result.ok || result.reason === "refused") this.#explained.delete(place);
    else this.#explain(place, result.text);
    if (!result.ok) return undefined;
    try {
      const reply = this.#asSeenByStandby(decodeFormReply(new ByteReader(result.body)), place);
      if (!reply.accepted || reply.place === place) return reply;
      const server = formatServer(this.#options.servers[place]!);
      const own = worded(advice.ownPlace, this.#options.dialect);
      const text = `${server} says that its index is ${reply.place}; give each server ${own}`;
      return { ...reply, accepted: false, text };
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      return undefined;
    }
  }

  #asSeenByStandby(reply: FormReply, place: number): FormReply {
    if (this.#options.seed === undefined || reply.state !== "alone") return reply;
    if (reply.stance === "standby") return { ...reply, accepted: true, text: "" };
    const text = `${formatServer(this.#options.servers[place]!)} lacks the setting standby.of; ${sameSetting}`;
    return reply.accepted ? { ...reply, accepted: false, text } : reply;
  }

  /** Occasionally logs why a server is unreachable, so that the operator can spot a wrong host name or a firewall. */
  #explain(place: number, reason: string): void {
    const nowMs = this.#options.env.clock.monotonicMs();
    const last = this.#explained.get(place);
    const pauseMs = last?.reason === reason ? explainEveryMs : explainAfterMs;
    if (last === undefined) this.#explained.set(place, { atMs: nowMs });
    else if (nowMs >= last.atMs + pauseMs && !this.#scope.isClosed && this.#mayForm) {
      this.#explained.set(place, { atMs: nowMs, reason });
      const needed = this.#options.majority === undefined ? "all" : "a majority";
      this.#options.log(`A new cluster needs ${needed} of its servers. ${reason}`);
    }
  }

  /**
   * Acts on one round of replies. `areFresh` is false if this server accepted a proposal during the round, so that the
   * replies may be outdated.
   */
  #conclude(given: FormReplies, areFresh: boolean): void {
    const { servers, majority } = this.#options;
    const replies = this.#withForeignRefused(given);
    const all = [...replies.values()];
    majority?.heard(replies);
    if (this.#searches && this.#endsSearch(all)) return;
    if (areFresh && this.#isWithdrawn(all)) return this.#letGo();
    if (this.#findsReservation(all)) return;
    // Run `#checkFormed` on all replies before `#checkForming`, because the first error ends the loop. `#checkFormed`
    // detects a cluster that already exists. The error of `#checkForming` advises the operator to empty all data
    // directories, which would destroy such a cluster.
    for (const check of [this.#checkFormed, this.#checkForming])
      for (const [place, reply] of replies) check.call(this, servers[place]!, reply);
    const { state, place } = this.#identity;
    if (state === "forming" && all.some((reply) => reply.state === "formed")) return this.#finish();
    this.#logMissing(replies);
    if (this.#isProposer) return this.#decide(replies);
    if (state !== "alone") return;
    const free = all.filter((reply) => reply.accepted && reply.state === "alone");
    const isWhole = place === 0 && free.length === this.#ends.size;
    if (isWhole && this.#options.seed !== undefined) return void this.#seed(this.#options.seed);
    const voters = isWhole ? free : majority?.dueVoters(this.#identity, servers.length, replies);
    if (voters !== undefined) this.#propose(voters);
  }

  /**
   * Copies the primary's data into this first server of a standby, and then proposes the cluster. The other servers cannot
   * form one meanwhile, because they need this server.
   */
  async #seed(seed: () => Promise<Origin | undefined>): Promise<void> {
    this.stop();
    try {
      const origin = await seed();
      if (origin === undefined) return;
      this.#identity = { ...this.#identity, origin };
      this.#propose([]);
    } catch (error) {
      this.#done.reject(error);
    }
  }

  /** A server that is meant for another cluster counts as one that is not ready yet. */
  #withForeignRefused(replies: FormReplies): FormReplies {
    const { servers, membership } = this.#options;
    const refused = new Map(replies);
    for (const [place, reply] of replies) {
      const why = whyForeign(this.#identity, membership.token || undefined, reply, replies);
      if (why === undefined) continue;
      const text = `${formatServer(servers[place]!)} ${why}`;
      refused.set(place, {
        ...reply,
        state: "alone",
        backup: originChecksum(this.#identity),
        accepted: false,
        text,
      });
    }
    return refused;
  }

  get #isProposer(): boolean {
    const { members, nodeId } = this.#identity;
    return members.list[0]?.nodeId === nodeId;
  }

  get #takesMajority(): boolean {
    return this.#options.majority?.placesWithData.size === 0;
  }

  /** Forms the cluster that this server has proposed, or withdraws the proposal, or goes on waiting. */
  #decide(replies: FormReplies): void {
    const { env, majority } = this.#options;
    const { clusterId, members } = this.#identity;
    const isPart = members.reserved.length > 0;
    if (isPart && majority?.objectors(replies).length !== 0) return this.#letGo();
    const holders = [...replies.values()].filter((reply) => reply.accepted && reply.clusterId === clusterId);
    const holds = (voter: NodeId): boolean => holders.some(({ nodeId }) => nodeId === voter);
    if (members.incoming.slice(1).every(holds)) return this.#finish();
    if (majority !== undefined && env.clock.monotonicMs() - this.#sinceMs >= withdrawAfterMs) this.#letGo();
  }

  /**
   * Whether the proposed cluster that this node has stored was withdrawn. Only the proposer's own reply counts: a new data
   * directory at the proposer's address does not know whether the cluster was formed.
   */
  #isWithdrawn(replies: readonly FormReply[]): boolean {
    const { members, clusterId, origin } = this.#identity;
    const proposer = replies.find(({ nodeId }) => nodeId === members.list[0]?.nodeId);
    return origin === undefined && proposer !== undefined && proposer.clusterId !== clusterId;
  }

  #letGo(): void {
    const { place, nodeId, clusterId, origin } = this.#identity;
    assert(
      origin === undefined,
      "a restored directory needs all its founders, so no proposal of it is withdrawn",
    );
    this.#become(aloneIdentity(place, nodeId));
    this.#options.log(`the proposal of cluster ${clusterId} is withdrawn`);
  }

  /** Ends the formation if the others have formed one cluster without this server, and may have reserved a member for it. */
  #findsReservation(replies: readonly FormReply[]): boolean {
    const { profile, found, rejoins } = this.#options;
    const [clusterId, ...more] = formedClusters(replies);
    if (clusterId === undefined || more.length > 0 || clusterId === this.#identity.clusterId) return false;
    if (rejoins || this.#identity.origin !== undefined) return false;
    if (!replies.some((reply) => reply.state === "formed" && mayAwait(reply, profile))) return false;
    this.stop();
    found(clusterId);
    return true;
  }

  /** Whether this server looks for its former cluster: it has the setting `rejoin`, and an empty data directory. */
  get #searches(): boolean {
    const { state, origin } = this.#identity;
    return this.#options.rejoins && state === "alone" && origin === undefined;
  }

  get #mayForm(): boolean {
    return !this.#searches || this.#options.env.clock.monotonicMs() < this.#allowedUntilMs;
  }

  /**
   * Looks for an existing cluster among the replies. Returns false if there is none, and `kvraft form` has asked for a new
   * one.
   */
  #endsSearch(replies: readonly FormReply[]): boolean {
    const { env, found } = this.#options;
    const clusters = formedClusters(replies);
    const foreign = replies.find(({ state, clusterId }) => state === "alone" && clusterId !== noId);
    if (replies.some((reply) => reply.isAsked)) this.#allowedUntilMs = env.clock.monotonicMs() + askedMs;
    if (clusters.length === 1) {
      this.stop();
      found(clusters[0]!);
    } else if (clusters.length > 1)
      this.#tell(
        `one cluster: the listed servers belong to ${clusters.join(" and ")}; correct the list of servers`,
      );
    else if (this.#mayForm) return false;
    else if (foreign !== undefined) this.#tell("a cluster: the listed servers have another cluster token");
    else
      this.#tell(
        `a cluster: ${replies.length} of ${this.#ends.size} other servers answer, and none has one. Start ` +
          'its servers, restore a backup, or run "kvraft form" to make a new one',
      );
    return true;
  }

  #tell(waitingFor: string): void {
    if (waitingFor !== this.#waitingFor) this.#options.log(`waiting for ${waitingFor}`);
    this.#waitingFor = waitingFor;
  }

  /**
   * Throws if `server` already belongs to a formed cluster, and this node's data directory does not have that cluster's id.
   * This node may be a member of that cluster and have lost its data directory. It must then not vote again, because it has
   * forgotten its votes and its log.
   */
  #checkFormed(server: ListedServer, reply: FormReply): void {
    if (reply.state !== "formed" || this.#identity.clusterId === reply.clusterId) return;
    const { directory } = this.#options;
    const member = formatAddress(server);
    const join = `start it with --join ${shellWord(member)}, and run kvraft member`;
    const { servers, membership } = this.#options;
    const { state, origin, place } = this.#identity;
    const own = formatAddress(servers[place]!);
    const members = this.#ends.get(servers.indexOf(server))?.servers.split(" ").map(placeOfText) ?? [""];
    const isNew = members[0] !== "" && !members.includes(placeOfText(own));
    if (isNew && state === "alone" && origin === undefined && membership.peerUrls === undefined)
      throw new KvraftError("IDENTITY", {
        action: "join",
        problem: `${member} belongs to the formed cluster ${reply.clusterId}, and an entry in servers adds no member`,
        advice: `to add this server, ${join} add ${shellWord(own)}`,
      });
    const way = membership.reservedOnly ? addAgain : `${join} replace`;
    throw new KvraftError("IDENTITY", {
      action: "join",
      problem:
        `the data directory "${directory}" ${this.#whatDirectoryIs()}, but ${member} belongs to the formed cluster ` +
        `${reply.clusterId}; a server that lost its directory must not vote again, also not with a directory that ` +
        "was restored",
      advice: joined(
        "Bring this server back ",
        advice.comeBack,
        `, ${way}. If another cluster is to replace that one, stop all its servers, and move the ` +
          "directories of all of them aside",
      ),
    });
  }

  /**
   * Throws if `server` is forming a cluster whose id differs from this node's cluster id.
   *
   * If this node has no cluster id yet, that is normally fine: it receives the id later. The exception is the first node in
   * the list of servers, which creates the id. If `server` already has an id and the first node has none, the first node has
   * lost its data, so this method throws.
   */
  #checkForming(server: ListedServer, reply: FormReply): void {
    const { state, place, clusterId } = this.#identity;
    // Where majorities form clusters, proposals compete and are withdrawn.
    if (this.#options.majority !== undefined || reply.stance === "majority") return;
    const isOther = reply.state === "forming" && reply.clusterId !== clusterId;
    if (!isOther || (state === "alone" && place !== 0)) return;
    throw new KvraftError(
      "IDENTITY",
      `Cannot form a cluster: ${formatServer(server)} has begun to form cluster ${reply.clusterId}, and the data ` +
        `directory "${this.#options.directory}" ${state === "alone" ? "knows nothing of it" : `belongs to ${clusterId}`}. ` +
        "If any server has ever said that the cluster is formed, start that one: it tells how this one comes back. " +
        "If none has, then no data was written: move the directories of all servers aside, and start or restore them again",
    );
  }

  #whatDirectoryIs(): string {
    const { state, clusterId, origin } = this.#identity;
    if (state !== "alone") return `was to become part of cluster ${clusterId}`;
    return origin === undefined ? "is empty" : "was prepared from a backup";
  }

  /** Stores a new cluster with the state "forming". Its voters are this server and those that have given `replies`. */
  #propose(replies: readonly FormReply[]): void {
    const { servers, newId, level } = this.#options;
    if (this.#identity.origin === undefined) this.#options.checkNewCluster();
    const voters = [{ ...this.#identity, level }, ...replies];
    if (new Set(voters.map(({ nodeId }) => nodeId)).size < voters.length)
      throw clashingDirectories(this.#options.directory);
    const list = voters.map(
      ({ nodeId, place, level }): Member => ({ nodeId, ...profileOf(servers[place]!, level), role: "voter" }),
    );
    const reserved = servers
      .filter((_, place) => !voters.some((voter) => voter.place === place))
      .map(
        (server): Member => ({
          nodeId: newId() as NodeId,
          ...profileOf(server, 1),
          role: "learner",
          isUnclaimed: true,
          wantsVote: true,
        }),
      );
    const isSole = servers.length === 1 || isSeeded(this.#identity);
    assert(isSole || 2 * list.length > servers.length, "any two proposals share a voter");
    const clusterId = this.#identity.origin?.founders?.clusterId ?? newId();
    this.#become({ ...this.#identity, state: "forming", clusterId, members: membersOf(list, [], reserved) });
    if (isSole) this.#finish();
  }

  #finish(): void {
    assert(this.#identity.state === "forming", "only a stored proposal becomes a cluster");
    this.stop();
    this.#options.bootstrap(this.#identity, (error) => {
      try {
        if (error !== undefined) throw error;
        this.#become({ ...this.#identity, state: "formed" });
        this.#done.resolve(this.#identity);
      } catch (failure) {
        this.#done.reject(failure);
      }
    });
  }

  #become(identity: Identity): void {
    checkStep(this.#identity, identity);
    this.#options.store(identity);
    this.#sinceMs = this.#options.env.clock.monotonicMs();
    this.#identity = identity;
  }

  #logMissing(replies: FormReplies): void {
    const { servers } = this.#options;
    const names = [...this.#ends.keys()]
      .filter((place) => !replies.get(place)?.accepted)
      .map((place) => formatServer(servers[place]!));
    const refusals = [...replies.values()].filter(({ accepted }) => !accepted);
    const difference = differenceOfDirectories(servers, this.#identity, replies, this.#options.dialect);
    const reasons = new Set(difference === undefined ? refusals.map(({ text }) => text) : [difference]);
    for (const text of this.#refusedDials.values()) reasons.add(text);
    if (replies.size < this.#ends.size) for (const text of this.#whyAllAreNeeded(replies)) reasons.add(text);
    const { members, clusterId } = this.#identity;
    const proposer = this.#isProposer ? undefined : members.list[0];
    if (proposer !== undefined && ![...replies.values()].some(({ nodeId }) => nodeId === proposer.nodeId)) {
      if (names.length === 0) names.push(proposer.address);
      reasons.add(
        `node ${proposer.nodeId} at ${proposer.address} has proposed cluster ${clusterId}, and must tell the outcome. ` +
          "If its directory is lost, and no other server has logged that the cluster is formed, set all servers up anew",
      );
    }
    if (names.length > 0) this.#tell([names.join(", "), ...reasons].join("; "));
    else this.#waitingFor = "";
  }

  #whyAllAreNeeded(replies: FormReplies): string[] {
    const { servers, majority, membership, rejoins } = this.#options;
    const { origin } = this.#identity;
    if (origin?.founders !== undefined)
      return [
        "a restored cluster needs all its members: to do with fewer, restore with only those in --initial-cluster",
      ];
    if (this.#options.seed !== undefined) return ["a standby is seeded when all its servers answer"];
    if (origin !== undefined || servers.length < 3) return [];
    if (majority !== undefined)
      return majority.objectors(replies).map((place) => {
        const why = majority.placesWithData.has(place)
          ? "had data when it last answered (a restart of this server forgets that)"
          : "has or knows of data, or has other membership settings";
        return `a majority is not enough, because ${formatServer(servers[place]!)} ${why}`;
      });
    if (membership.formation === "majority") return ["with rejoin, a majority is not enough"];
    return rejoins ? [] : ['to begin with a majority, set membership.formation to "majority"'];
  }
}

/**
 * Returns the founding servers of the data directory's cluster. A sole founder is taken from the current settings, since
 * nobody dials it.
 */
export function foundingServers(
  { servers, me }: ServerConfig,
  { origin }: Identity,
): readonly ListedServer[] {
  const founders = origin?.founders?.servers;
  return founders?.length === 1 ? [servers[me]!] : (founders ?? servers);
}

function checkStep(from: Identity, to: Identity): void {
  assert(from.nodeId === to.nodeId && from.place === to.place, "formation keeps the node and its place");
  assert(
    from.state !== "formed" && from.state !== "joined",
    "a member never leaves its cluster by formation",
  );
  if (to.state === "alone") return;
  assert(to.members.incoming.includes(to.nodeId), "a server stores only a cluster in which it votes");
  if (to.state === "forming") assert(from.state === "alone", "a server holds one proposal at a time");
  else assert(from.clusterId === to.clusterId, "the cluster that is formed is the one that was proposed");
}

function formedClusters(replies: readonly FormReply[]): string[] {
  return [...new Set(replies.flatMap(({ state, clusterId }) => (state === "formed" ? clusterId : [])))];
}

function clashingDirectories(directory: string): KvraftError {
  return new KvraftError(
    "IDENTITY",
    `Cannot form a cluster: two servers have the same node id, so one of their data directories is a copy; this one's is ` +
      `"${directory}". Give each server an empty directory of its own`,
  );
}
