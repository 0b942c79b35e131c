import { type Address, formatAddress, parseAddress } from "../lib/address.ts";
import type { ClientEnd } from "../rpc/client-end.ts";
import type { Failure } from "./call-reply.ts";

/**
 * While the client finds no leader, it pauses between its attempts. These are the first and the longest pause, in ms.
 * Even the longest one is short, because a new leader may be elected at any moment.
 */
const backOffMinMs = 10;
const backOffMaxMs = 100;
/**
 * With more known servers than this, the backoff between attempts shrinks in proportion (6 servers: half as long), so
 * that trying all of them does not take longer.
 */
const fewEnds = 3;
/**
 * How many passes over the members the client makes while they answer but have no leader. That usually outlasts an
 * election. Afterwards it also tries its other known addresses, in case its list of members is outdated.
 */
const memberRoundsMax = 4;

/**
 * A client that cannot reach the leader sends its requests through another member. Each time it has received this many
 * answers that way, it tries to connect to the leader directly again.
 */
const detourAnswersPerDial = 64;
/**
 * A server may refuse a request and yet name itself as the leader, for example right after its election. After this many
 * such refusals in a row, the client assumes that the server is deposed, and tries another one.
 */
const selfNamedMax = 5;

export type SearchFailure = Pick<Failure, "leader" | "isLate" | "isDialling" | "code">;

/**
 * Chooses the server for the next attempt, and the pause before it. The search asks the last known leader first. After
 * a failure, it asks the server that the reply names as the leader, or the next server in its list.
 *
 * The list begins with the members of the cluster, as soon as a server has sent their addresses. Behind them are the
 * other servers that the client was made with. In a round, the search asks each member once. It asks the other servers
 * only when no member answers in a whole round, or when members answer for several rounds and none of them leads.
 *
 * When the client cannot reach the leader, it sends its requests to a member that can reach the leader. That member
 * passes them on. This is called a detour.
 */
export class LeaderSearch {
  /** The servers that the client was made with. The search never closes their connections. */
  readonly #configured: readonly ClientEnd[];
  readonly #dial: (address: Address) => ClientEnd;
  readonly #attemptMs: number;
  /** All known servers, in the order of the search: first the members, then the others. */
  #ends: ClientEnd[];
  /**
   * How many servers at the beginning of `#ends` are members. Until a server has sent the list of members, all servers
   * count as members.
   */
  #memberCount: number;
  #memberNames: string;
  #at: number;
  /** Whether any member has replied, even with a refusal, during the current pass through the list of servers. */
  #hasHeardMember = false;
  /** The last list of member addresses received from each server. An unchanged list is not processed again. */
  readonly #toldMembers = new WeakMap<ClientEnd, string>();
  /**
   * The server that redirected the client to `current`. If `current` is unreachable, the client asks this server to forward
   * its requests.
   */
  #leaderNamedBy: ClientEnd | undefined;
  /** Set while the client cannot reach `leader`, and sends its requests to the member `via`, which forwards them. */
  #detour: { readonly via: ClientEnd; readonly leader: ClientEnd } | undefined;
  /** The number of answers received through a forwarding member. It paces the attempts to reconnect to the leader. */
  #detourAnswers = 0;
  /** How many times in a row a server has refused a request and named itself as the leader. */
  #selfNamed = 0;
  /** Whether the last attempt got no reply in time. */
  #wasLate = false;
  /** How many attempts in a row have failed. */
  #failures = 0;
  /** A call that has failed is not repeated before this time of the monotonic clock. All calls share this pause. */
  #notBeforeMs = 0;

  /**
   * `attemptMs` is the usual time limit of an attempt, in ms. `dial` returns a connection (ClientEnd) for the address
   * of a new server.
   */
  constructor(ends: readonly ClientEnd[], attemptMs: number, dial: (address: Address) => ClientEnd) {
    this.#configured = [...ends];
    this.#ends = [...ends];
    this.#memberCount = ends.length;
    this.#memberNames = "";
    this.#at = 0;
    this.#attemptMs = attemptMs;
    this.#dial = dial;
    for (const end of ends) this.#watch(end);
  }

  /** All known servers: first those that the client was made with, in their order, then the others. */
  get ends(): readonly ClientEnd[] {
    return [...this.#configured, ...this.#ends.filter((end) => !this.#configured.includes(end))];
  }

  get current(): ClientEnd {
    return this.#ends[this.#at]!;
  }

  /** Whether the current server should forward requests to the leader, because the client cannot reach the leader itself. */
  get isDetour(): boolean {
    return this.#detour?.via === this.current;
  }

  /** Returns the connection (ClientEnd) for this address. Makes a new connection if the address is not known. */
  endOf(address: Address): ClientEnd {
    return this.#ends[this.#placeOf(address)]!;
  }

  /**
   * Learns the addresses of the members, and puts these servers at the beginning of the list of servers. Closes the
   * connections to all other servers, except the current server and those that the client was made with.
   */
  learn(addresses: readonly Address[]): void {
    const names = [...new Set(addresses.map(formatAddress))].join(" ");
    if (addresses.length === 0 || names === this.#memberNames) return;
    const { current } = this;
    // Two members may have the same address, and so the same connection. The list contains each connection once.
    const members = [...new Set(addresses.map((address) => this.endOf(address)))];
    const others = this.#ends.filter((end) => !members.includes(end));
    const kept = others.filter((end) => end === current || this.#configured.includes(end));
    this.#memberNames = names;
    this.#ends = [...members, ...kept];
    this.#memberCount = members.length;
    this.#at = this.#ends.indexOf(current);
    for (const end of others) if (!kept.includes(end)) void end.close();
  }

  /** Call when any server has answered. Adopts the list of members that `end` has sent, if that list has changed. */
  heard(end: ClientEnd): void {
    this.#learnFrom(end);
  }

  /** Call when `end` has answered a request meant for the leader. If it is the current server, resets the backoff. */
  found(end: ClientEnd): void {
    this.#learnFrom(end);
    if (end !== this.current) return;
    if (this.#detour !== undefined) this.#tryLeader(this.#detour.leader);
    this.#failures = 0;
    this.#selfNamed = 0;
    this.#hasHeardMember = false;
  }

  /**
   * Notes that an attempt at `end` has failed, and chooses the server for the next attempt. Returns how long to wait
   * before the next attempt, in ms. `timeoutMs` was the time limit of the failed attempt.
   *
   * An attempt near the deadline of its call has little time. When such an attempt gets no reply, the search stays at
   * the same server. Otherwise calls with short time limits would make the client leave a leader that is only far away.
   *
   * When an attempt fails because there is no connection yet, the search goes on to a server that is connected.
   * Meanwhile the client continues to connect to the first server.
   */
  failed(end: ClientEnd, failure: SearchFailure, timeoutMs: number, nowMs: number): number {
    const { leader, isLate, isDialling = false, code } = failure;
    for (const each of this.#ends) this.#learnFrom(each);
    if (isLate && !isDialling && timeoutMs < this.#attemptMs / 2) return 0;
    if (end === this.current) {
      const isMember = this.#at < this.#memberCount;
      if (isMember && code !== "Unreachable") this.#hasHeardMember = true;
      const namedBy = this.#leaderNamedBy;
      this.#leaderNamedBy = undefined;
      this.#detour = undefined;
      if (this.#isCredible(end, leader)) {
        this.#at = this.#placeOf(leader);
        this.#leaderNamedBy = end;
      } else if (code === "Unreachable" && namedBy?.isReady === true && this.#ends.includes(namedBy)) {
        this.#detour = { via: namedBy, leader: end };
        this.#at = this.#ends.indexOf(namedBy);
      } else {
        this.#at = this.#next();
        if (isDialling) this.#passUnconnected();
      }
      // A reply or a refused connection after a timeout suggests that the network is back. Reset the backoff.
      if (this.#wasLate && !isLate) this.#failures = 0;
      this.#wasLate = isLate;
      this.#failures++;
      // First ask each member once without pauses, to find the leader quickly. After that, pause after each failure. An
      // attempt without a reply needs no pause, because it took long enough.
      const rounds = this.#failures - this.#memberCount;
      if (rounds >= 0 && !isLate) this.#notBeforeMs = nowMs + this.#backOffMs(rounds);
    }
    return Math.max(0, this.#notBeforeMs - nowMs);
  }

  /**
   * Called for each answer that came through a forwarding member. Switches back to `leader` if it is connected by now,
   * and otherwise tries to reconnect from time to time.
   */
  #tryLeader(leader: ClientEnd): void {
    const place = this.#ends.indexOf(leader);
    if (place < 0) return;
    if (leader.isReady) {
      this.#detour = undefined;
      this.#at = place;
    } else if (++this.#detourAnswers % detourAnswersPerDial === 0) leader.connect();
  }

  /**
   * Returns the pause before the next attempt, in ms. With more than `fewEnds` servers the pause is shorter. Otherwise
   * a client with a long list of mostly dead servers would need much time to find one that works.
   */
  #backOffMs(rounds: number): number {
    const waitMs = Math.min(backOffMaxMs, backOffMinMs * 2 ** Math.min(rounds, 8));
    return Math.ceil(waitMs * Math.min(1, fewEnds / this.#ends.length));
  }

  /**
   * Returns the position of the next server in `#ends`. While members answer, the search asks only members, because one
   * of them is the leader or will soon be elected.
   *
   * If no leader is found after some rounds, the search also asks the other servers, because the list of members may be
   * old. For example, a removed node that does not know of its removal still sends the old list.
   */
  #next(): number {
    const next = this.#at + 1;
    const isHopeful = this.#hasHeardMember && this.#failures < memberRoundsMax * this.#memberCount;
    const isRoundOver = next === this.#ends.length || (next === this.#memberCount && isHopeful);
    if (isRoundOver) this.#hasHeardMember = false;
    return isRoundOver ? 0 : next;
  }

  /**
   * Moves the search to the next server that is connected. Starts to connect to the servers that it skips, so that the
   * search can ask them later.
   */
  #passUnconnected(): void {
    const ends = this.#ends.slice(0, Math.max(this.#memberCount, this.#at + 1));
    for (let steps = 0; steps < ends.length; steps++) {
      const at = (this.#at + steps) % ends.length;
      if (ends[at]!.isReady) {
        this.#at = at;
        return;
      }
      ends[at]!.connect();
    }
  }

  /**
   * Whether the search should next ask `leader`, the server that `end` has named as the leader. Returns false when
   * `end` named no leader, or when servers have named themselves too often (`selfNamedMax`).
   */
  #isCredible(end: ClientEnd, leader: Address | undefined): leader is Address {
    if (leader === undefined) return false;
    const isSelf = formatAddress(leader) === formatAddress(end.address);
    this.#selfNamed = isSelf ? this.#selfNamed + 1 : 0;
    return this.#selfNamed < selfNamedMax;
  }

  /**
   * Updates the list of servers when `end` has received a new list of members. Each server sends this list when the
   * client connects, and again when the list changes.
   */
  #learnFrom(end: ClientEnd): void {
    const { servers } = end;
    if (servers === "" || servers === this.#toldMembers.get(end)) return;
    this.#toldMembers.set(end, servers);
    this.learn(servers.split(" ").flatMap((text) => parseAddress(text) ?? []));
  }

  #placeOf(address: Address): number {
    const name = formatAddress(address);
    const place = this.#ends.findIndex((end) => formatAddress(end.address) === name);
    if (place >= 0) return place;
    const end = this.#dial(address);
    this.#watch(end);
    return this.#ends.push(end) - 1;
  }

  /**
   * Installs a handler that probes all other connections when `end` stops responding. If the whole network is down, the
   * client then detects the dead connections together, instead of one timeout after the other.
   */
  #watch(end: ClientEnd): void {
    end.onSilent = () => {
      for (const other of this.#ends) if (other !== end) other.check();
    };
  }
}
