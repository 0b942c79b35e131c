import { type ListedServer, peerAddressOf, type ServerConfig } from "../config/config.ts";
import type { Clock, Timer } from "../env/clock.ts";
import type { Disk } from "../env/disk/disk.ts";
import type { Net } from "../env/net/net.ts";
import type { FeatureLevel } from "../kv/feature-level.ts";
import { formatAddress } from "../lib/address.ts";
import { ByteReader, DecodeError } from "../lib/codec.ts";
import { addAgainAdvice, KvraftError } from "../lib/error.ts";
import { shellWord } from "../lib/text.ts";
import { type Identity, writeIdentity } from "../replica/folder/identity.ts";
import { type Member, membersOf } from "../replica/members/members.ts";
import { profileOf, titleOf } from "../replica/members/profile.ts";
import { ClientEnd } from "../rpc/client-end.ts";
import { makeHello, noId } from "../rpc/hello.ts";
import { method } from "../rpc/method.ts";
import {
  decodeFormReply,
  encodeFormRequest,
  type FormReply,
  type FormRequest,
} from "./formation-messages.ts";

export interface FormationOptions {
  readonly env: { readonly clock: Clock; readonly net: Net; readonly disk: Disk };
  readonly folder: string;
  readonly servers: readonly ListedServer[];
  readonly identity: Identity;
  /** The highest feature level (kv/DESIGN.md) that this server allows for the new cluster. */
  readonly level: FeatureLevel;
  /** Whether a new member needs a reservation. */
  readonly reservedOnly?: boolean | undefined;
  /** Returns a random id for a new cluster. */
  readonly newId: () => string;
  /** Logs which servers are still missing, and why. A new cluster needs all its servers. */
  readonly log: (line: string) => void;
  /**
   * Writes the new cluster's first log entries (its members and feature level) to disk, and then calls `done`. Only after
   * that does the server mark its data folder as "formed". So a formed folder has these entries, even after a crash.
   */
  readonly bootstrap: (identity: Identity, done: (error?: Error) => void) => void;
  /**
   * Present with the setting `rejoin`. An empty folder then forms a cluster only when a person asks, and this is called
   * instead if the other servers have one.
   */
  readonly found?: ((clusterId: string) => void) | undefined;
}

/** `kvraft form` counts for this many ms, and repeats its request until the cluster is formed. */
const askedMs = 2000;
/** Until the cluster is formed, the other servers are polled with a pause of this many milliseconds between rounds. */
const askEveryMs = 200;
/** The timeout of one formation request to another server, in ms. */
const askTimeoutMs = 1000;
/** This server waits this many ms before it logs why another server is unreachable. That server may still be starting. */
const explainAfterMs = 5000;
/** While a server stays unreachable, its connection error is logged again at this interval, in ms. */
const explainEveryMs = 60_000;
/** How many digits of a checksum are shown in a message. */
const checksumDigitsShown = 12;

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
 * A new server stops if it finds that the cluster is already formed, because it may really be a member that has lost its
 * data folder. Such a member has forgotten entries that it acknowledged, so it must not vote again.
 */
export class Formation {
  readonly #options: FormationOptions;
  readonly #ends = new Map<number, ClientEnd>();
  readonly #done = Promise.withResolvers<Identity>();
  #identity: Identity;
  #timer: Timer | undefined;
  #isAsking = false;
  #isOver = false;
  #waitingFor = "";
  /** Until when a person's request to form the cluster counts: one to this server, and one to any server. */
  #askedUntilMs = 0;
  #allowedUntilMs = 0;
  /** The error text of each server that refused the last connection attempt, by its index in the list of servers. */
  readonly #refusedDials = new Map<number, string>();
  /**
   * For each unreachable server: when to log its connection error next, in monotonic ms. The key is the server's index in
   * the list of servers.
   */
  readonly #explainAtMs = new Map<number, number>();

  constructor(options: FormationOptions) {
    this.#options = options;
    this.#identity = options.identity;
    const { env, servers, identity } = options;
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
    this.#ask();
    return this.#done.promise;
  }

  /** Called for each request of `kvraft form`. */
  allow(): void {
    this.#askedUntilMs = this.#allowedUntilMs = this.#options.env.clock.monotonicMs() + askedMs;
  }

  /** What a server with `rejoin` waits for. */
  get obstacle(): string {
    return this.#waitingFor;
  }

  /** Stops sending requests and closes the connections. Does not settle the promise that `run` returned. */
  stop(): void {
    this.#isOver = true;
    this.#timer?.cancel();
    for (const end of this.#ends.values()) void end.close();
  }

  /**
   * Answers another server's request to form a cluster. The request may propose a cluster id and a list of members. If this
   * server accepts them, it saves them to disk before it replies.
   */
  answer(request: FormRequest): FormReply {
    const refusal = this.#accept(request);
    const { place, nodeId, state, clusterId } = this.#identity;
    const backup = backupOf(this.#identity);
    const accepted = refusal === undefined;
    const text = refusal ?? "";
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
    };
  }

  /**
   * Accepts or refuses another server's request to form a cluster. Returns the reason for a refusal, or undefined. If an
   * accepted request contains the new cluster's id and members, this server saves them.
   */
  #accept(request: FormRequest): string | undefined {
    const disagreement = disagreementWith(this.#options.servers, this.#identity, request);
    if (disagreement !== undefined) return disagreement;
    // A proposal names this node only if the node has accepted before.
    if (request.prepare === undefined)
      return this.#mayForm ? undefined : 'With rejoin, a new cluster needs "kvraft form"';
    const { clusterId, members } = request.prepare;
    if (this.#identity.state !== "alone") {
      const isSame = this.#identity.clusterId === clusterId;
      return isSame ? undefined : `This server is already part of cluster ${this.#identity.clusterId}`;
    }
    if (request.place !== 0) return "Only the first server of the list forms a cluster";
    const { place, nodeId } = this.#identity;
    if (members.list.length !== this.#options.servers.length || members.list[place]?.nodeId !== nodeId)
      return "Its folder was emptied while the cluster was formed; empty the folders of all servers and start again";
    this.#become({ ...this.#identity, state: "forming", clusterId, members });
    return undefined;
  }

  #ask(): void {
    if (this.#isOver || this.#isAsking) return;
    this.#isAsking = true;
    const isFirst = this.#identity.place === 0;
    const isForming = this.#identity.state === "forming";
    const { clusterId, members } = this.#identity;
    const prepare = isFirst && isForming ? { clusterId, members } : undefined;
    void this.#round(prepare).finally(() => {
      this.#isAsking = false;
      if (!this.#isOver) this.#timer = this.#options.env.clock.after(askEveryMs, () => this.#ask());
    });
  }

  async #round(prepare: FormRequest["prepare"]): Promise<void> {
    const { place, nodeId } = this.#identity;
    const servers = formatServers(this.#options.servers);
    const request = { place, nodeId, servers, backup: backupOf(this.#identity), prepare };
    const places = [...this.#ends.keys()];
    const replies = await Promise.all(places.map((each) => this.#askOne(each, request)));
    if (this.#isOver) return;
    try {
      this.#conclude(places, replies, prepare !== undefined);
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
    if (result.ok || result.reason === "refused") this.#explainAtMs.delete(place);
    else this.#explain(place, result.text);
    if (!result.ok) return undefined;
    try {
      const reply = decodeFormReply(new ByteReader(result.body));
      if (!reply.accepted || reply.place === place) return reply;
      const server = formatServer(this.#options.servers[place]!);
      const text = `${server} says that its place is ${reply.place}; give each server its own "me"`;
      return { ...reply, accepted: false, text };
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      return undefined;
    }
  }

  /** Occasionally logs why a server is unreachable, so that the operator can spot a wrong host name or a firewall. */
  #explain(place: number, reason: string): void {
    const nowMs = this.#options.env.clock.monotonicMs();
    const dueMs = this.#explainAtMs.get(place);
    if (dueMs === undefined) this.#explainAtMs.set(place, nowMs + explainAfterMs);
    else if (nowMs >= dueMs && !this.#isOver && this.#mayForm) {
      this.#explainAtMs.set(place, nowMs + explainEveryMs);
      this.#options.log(`A new cluster needs all of its servers. ${reason}`);
    }
  }

  #conclude(places: readonly number[], replies: readonly (FormReply | undefined)[], prepared: boolean): void {
    if (this.#searches && this.#endsSearch(replies)) return;
    // Run `#checkFormed` on all replies before `#checkForming`, because the first error ends the loop. `#checkFormed`
    // detects a cluster that already exists. The error of `#checkForming` advises the operator to empty all data folders,
    // which would destroy such a cluster.
    for (const check of [this.#checkFormed, this.#checkForming])
      for (const [at, reply] of replies.entries())
        if (reply !== undefined) check.call(this, this.#options.servers[places[at]!]!, reply);
    const { state, place, clusterId } = this.#identity;
    this.#logMissing(places, replies);
    if (state === "forming" && replies.some((reply) => reply?.state === "formed")) return this.#finish();
    if (place !== 0 || !replies.every(isReady)) return;
    if (state === "alone") this.#begin(replies as FormReply[]);
    else if (prepared && replies.every((reply) => reply?.clusterId === clusterId)) this.#finish();
  }

  /** Whether this is an empty folder that may have lost its member. */
  get #searches(): boolean {
    const { state, origin } = this.#identity;
    return this.#options.found !== undefined && state === "alone" && origin === undefined;
  }

  get #mayForm(): boolean {
    return !this.#searches || this.#options.env.clock.monotonicMs() < this.#allowedUntilMs;
  }

  /** Looks for a cluster among the replies. Returns false if there is none, and a person wants a new one. */
  #endsSearch(replies: readonly (FormReply | undefined)[]): boolean {
    const { env, found } = this.#options;
    const clusters = [
      ...new Set(replies.flatMap((reply) => (reply?.state === "formed" ? reply.clusterId : []))),
    ];
    if (replies.some((reply) => reply?.isAsked)) this.#allowedUntilMs = env.clock.monotonicMs() + askedMs;
    if (clusters.length === 1) {
      this.stop();
      found!(clusters[0]!);
    } else if (clusters.length > 1)
      this.#tell(
        `one cluster: the listed servers belong to ${clusters.join(" and ")}; correct the list of servers`,
      );
    else if (this.#mayForm) return false;
    else
      this.#tell(
        `a cluster: ${replies.filter(Boolean).length} of ${replies.length} other servers answer, and none has one. Start ` +
          'its servers, restore a backup, or run "kvraft form" to make a new one',
      );
    return true;
  }

  #tell(waitingFor: string): void {
    if (waitingFor !== this.#waitingFor) this.#options.log(`waiting for ${waitingFor}`);
    this.#waitingFor = waitingFor;
  }

  /**
   * Throws if `server` already belongs to a formed cluster, and this node's data folder does not have that cluster's id.
   * This node may be a member of that cluster and have lost its data folder. It must then not vote again, because it has
   * forgotten its votes and its log.
   */
  #checkFormed(server: ListedServer, reply: FormReply): void {
    if (reply.state !== "formed" || this.#identity.clusterId === reply.clusterId) return;
    const { folder } = this.#options;
    const member = formatAddress(server);
    const way = this.#options.reservedOnly
      ? addAgainAdvice
      : `start it with --join ${shellWord(member)}, and run kvraft member replace`;
    throw new KvraftError(
      "IDENTITY",
      `Cannot join: the data folder "${folder}" ${this.#whatFolderIs()}, but ${member} belongs to the formed cluster ` +
        `${reply.clusterId}; a server that lost its folder must not vote again, also not with a folder that was restored. ` +
        `Bring this server back as a new member: empty the folder, ${way}. ` +
        "If another cluster is to take the place of that one, stop all its servers, and empty or " +
        "restore the folders of all of them",
    );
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
    const isOther = reply.state === "forming" && reply.clusterId !== clusterId;
    if (!isOther || (state === "alone" && place !== 0)) return;
    throw new KvraftError(
      "IDENTITY",
      `Cannot form a cluster: ${formatServer(server)} has begun to form cluster ${reply.clusterId}, and the data ` +
        `folder "${this.#options.folder}" ${state === "alone" ? "knows nothing of it" : `belongs to ${clusterId}`}. If any` +
        " server has ever said that the cluster is formed, start that one: it tells how this one comes back. If none has, " +
        "then no data was written: empty or restore the folders of all servers and start them again",
    );
  }

  #whatFolderIs(): string {
    const { state, clusterId, origin } = this.#identity;
    if (state !== "alone") return `was to become part of cluster ${clusterId}`;
    return origin === undefined ? "is empty" : "was prepared from a backup";
  }

  /**
   * Creates the cluster id and the list of members, and stores them with the state "forming". Only the first server in
   * `servers` does this, once all the others have agreed to form the cluster.
   */
  #begin(replies: readonly FormReply[]): void {
    const { servers, newId, level } = this.#options;
    const nodeIds = new Map(replies.map((reply) => [reply.place, reply.nodeId]));
    const isClash = new Set([...nodeIds.values(), this.#identity.nodeId]).size < servers.length;
    if (isClash) throw clashingFolders(this.#options.folder);
    nodeIds.set(0, this.#identity.nodeId);
    const levels = new Map(replies.map((reply) => [reply.place, reply.level]));
    levels.set(0, level);
    const list = servers.map(
      (server, place): Member => ({
        nodeId: nodeIds.get(place)!,
        ...profileOf(server, levels.get(place)!),
        role: "voter",
      }),
    );
    const clusterId = this.#identity.origin?.founders?.clusterId ?? newId();
    this.#become({ ...this.#identity, state: "forming", clusterId, members: membersOf(list, []) });
    if (servers.length === 1) this.#finish();
  }

  #finish(): void {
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
    writeIdentity(this.#options.env.disk, this.#options.folder, identity);
    this.#identity = identity;
  }

  #logMissing(places: readonly number[], replies: readonly (FormReply | undefined)[]): void {
    const names = places
      .filter((_, at) => !isReady(replies[at]))
      .map((place) => formatServer(this.#options.servers[place]!));
    const refusals = replies.filter((reply) => reply?.accepted === false);
    const difference = this.#differenceOfFolders(places, replies);
    const reasons = new Set(difference === undefined ? refusals.map((reply) => reply!.text) : [difference]);
    for (const text of this.#refusedDials.values()) reasons.add(text);
    if (this.#identity.origin?.founders !== undefined && replies.includes(undefined))
      reasons.add(
        "a restored cluster needs all its members: to do with fewer, restore with only those in --initial-cluster",
      );
    if (names.length > 0) this.#tell([names.join(", "), ...reasons].join("; "));
    else this.#waitingFor = "";
  }

  /**
   * Returns an error text if the servers' data folders were restored from different backups, or only some were restored.
   * Otherwise returns undefined.
   */
  #differenceOfFolders(
    places: readonly number[],
    replies: readonly (FormReply | undefined)[],
  ): string | undefined {
    const backups = new Map([[this.#identity.place, backupOf(this.#identity)]]);
    for (const [at, place] of places.entries()) {
      const reply = replies[at];
      if (reply !== undefined) backups.set(place, reply.backup);
    }
    if (new Set(backups.values()).size === 1) return undefined;
    const told = [...backups]
      .toSorted(([a], [b]) => a - b)
      .map(
        ([place, backup]) => `${formatServer(this.#options.servers[place]!)} has ${describeBackup(backup)}`,
      );
    const wayOut =
      this.#identity.origin?.founders === undefined
        ? "run kvraft snapshot restore with the same backup for every server, or empty the folders of all servers"
        : "run etcdutl snapshot restore on each machine with the same snapshot, members, token and --bump-revision";
    return `the data folders differ: ${told.join(", ")}; ${wayOut}`;
  }
}

/** Returns the servers that form the cluster of a folder. Nobody dials a single one, so its own settings describe it. */
export function foundingServers(
  { servers, me }: ServerConfig,
  { origin }: Identity,
): readonly ListedServer[] {
  const founders = origin?.founders?.servers;
  return founders?.length === 1 ? [servers[me]!] : (founders ?? servers);
}

function isReady(reply: FormReply | undefined): boolean {
  return reply?.accepted === true;
}

function clashingFolders(folder: string): KvraftError {
  return new KvraftError(
    "IDENTITY",
    `Cannot form a cluster: two servers have the same node id, so one of their data folders is a copy; this one's is ` +
      `"${folder}". Give each server an empty folder of its own`,
  );
}

/**
 * Answers another server's request to form a cluster. Used when this server already belongs to a cluster or is joining one.
 */
export function answerFormed(
  servers: readonly ListedServer[],
  identity: Identity,
  level: FeatureLevel,
  request: FormRequest,
): FormReply {
  const { place, nodeId, clusterId } = identity;
  const backup = backupOf(identity);
  const state = identity.state === "joined" ? "formed" : identity.state;
  const isSame = request.prepare === undefined || request.prepare.clusterId === clusterId;
  const text =
    disagreementWith(servers, identity, request) ??
    (isSame ? "" : `This server is already part of cluster ${clusterId}`);
  return { place, nodeId, backup, state, clusterId, accepted: text === "", text, level };
}

function disagreementWith(
  servers: readonly ListedServer[],
  identity: Identity,
  request: FormRequest,
): string | undefined {
  const own = formatServers(servers);
  // Name each server in the error texts, instead of saying "this server". The sender of the request may log these texts too,
  // and in its log "this server" would mean the wrong one.
  const address = servers[identity.place];
  const here = address === undefined ? `the server with "me" ${identity.place}` : formatServer(address);
  const there = `the server with "me" ${request.place}`;
  if (request.servers !== own)
    return `The server lists differ: ${here} has ${own}, ${there} has ${request.servers}; give all servers the same list`;
  if (request.place === identity.place || request.place >= servers.length)
    return `Two servers claim place ${identity.place} of the list; give each its own "me"`;
  const backup = backupOf(identity);
  if (request.backup !== backup)
    return `The data folders differ: ${here} has ${describeBackup(backup)}, ${there} has ${describeBackup(request.backup)}`;
  return undefined;
}

/** Returns the name of a server, if it has one, and its address. */
function formatServer(server: ListedServer): string {
  return titleOf({ address: formatAddress(server), name: server.name });
}

/** Formats each server's address, peer port and name. All servers of a new cluster must agree on this text. */
function formatServers(servers: readonly ListedServer[]): string {
  return servers
    .map((server) => {
      const { peerPort, name } = server;
      const port = peerPort === undefined ? "" : `,peerPort=${peerPort}`;
      return `${formatAddress(server)}${port}${name === undefined ? "" : `,name=${name}`}`;
    })
    .join(" ");
}

function backupOf({ origin }: Identity): string {
  return origin?.checksum ?? "";
}

function describeBackup(checksum: string): string {
  return checksum === "" ? "nothing" : `backup ${checksum.slice(0, checksumDigitsShown)}`;
}
