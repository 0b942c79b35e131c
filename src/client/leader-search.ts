import { type Address, formatAddress, parseAddress } from "../lib/address.ts";
import type { ClientEnd } from "../rpc/client-end.ts";
import type { Failure } from "./call-reply.ts";
import { lastMomentMs } from "./client-limits.ts";
import { reportFailures } from "./failure-report.ts";

/**
 * The initial and maximum backoff between attempts to find the leader, in ms. The maximum is short so that the client
 * notices a newly elected leader quickly.
 */
const backOffMinMs = 10;
const backOffMaxMs = 100;
/**
 * If the client knows more servers than this, it shortens the pause between attempts. Twice as many servers give half the
 * pause. So the pauses of one round through all servers add up to about the same time.
 */
const fewEnds = 3;
/**
 * If the members answer but none leads, the client asks each of them this many times. An election usually ends sooner. After
 * that, the client also tries the other servers that it knows, because its member list may be out of date.
 */
const memberRoundsMax = 4;

/**
 * A client that cannot reach the leader sends its requests through another member. Each time it has received this many
 * answers that way, it tries to connect to the leader directly again.
 */
const detourAnswersPerDial = 64;
/**
 * A server may refuse a request and yet name itself as the leader, for example right after its election. After this many
 * such refusals in a row, the client assumes that the server no longer leads, and tries another one.
 */
const selfNamedMax = 5;

export type SearchFailure = Pick<Failure, "leader" | "isLate" | "isDialling" | "code"> & {
  readonly text?: string;
};

/**
 * Chooses the server for the next attempt, and the pause before it. The search asks the last known leader first. After
 * a failure, it asks the server that the reply names as the leader, or the next server in its list.
 *
 * The list has the cluster's members first, as reported by the servers, followed by configured servers that are not
 * members. Non-members are tried only if no member answers, or if several passes over the members find no leader.
 *
 * When the client cannot reach the leader, it sends its requests to a member that can reach the leader. That member
 * passes them on. This is called a detour.
 */
export class LeaderSearch {
  /** The client option `failFast`: give up instead of retrying if no server is listening. See `takeClosedPorts`. */
  failsFast = false;
  /** The most recent failure of a request to each server, for error messages. Cleared when a request succeeds. */
  readonly #failureByEnd = new Map<ClientEnd, Pick<Failure, "code" | "text">>();
  /** The servers that were passed to the client's constructor. Their connections stay open even if they are not members. */
  readonly #configured: readonly ClientEnd[];
  readonly #dial: (address: Address) => ClientEnd;
  readonly #attemptMs: number;
  /** Whether the search uses only the configured servers, and lets them forward every request. */
  readonly isPinned: boolean;
  /** All known servers, in the order in which they are tried: cluster members first, then non-members. */
  #ends: ClientEnd[];
  /**
   * How many servers at the beginning of `#ends` are members. Until a server has sent the list of members, all servers
   * count as members.
   */
  #memberCount: number;
  #memberNames: string;
  /** When the present list of members arrived, in monotonic ms. */
  #membersAtMs = 0;
  #at: number;
  /** Whether any member has replied, even with a refusal, during the current pass through the list of servers. */
  #hasHeardMember = false;
  /** For each server, the member addresses that it reported last. If it reports the same list again, the client skips it. */
  readonly #toldMembers = new WeakMap<ClientEnd, string>();
  /** The server that named `current` as the leader. If `current` is unreachable, this server forwards the requests to it. */
  #leaderNamedBy: ClientEnd | undefined;
  /** Set while the client cannot reach `leader`, and sends its requests to the member `via`, which forwards them. */
  #detour: { readonly via: ClientEnd; readonly leader: ClientEnd } | undefined;
  /**
   * Counts the answers to requests that another member has forwarded to the leader. After every `detourAnswersPerDial`
   * answers, the client tries again to connect to the leader directly.
   */
  #detourAnswers = 0;
  /** How many times in a row a server has refused a request and named itself as the leader. */
  #selfNamed = 0;
  /** Whether the last attempt got no reply in time. */
  #wasLate = false;
  /** How many attempts in a row have failed. */
  #failures = 0;
  /** When the backoff ends, on the monotonic clock. All failed calls wait until this time before they retry. */
  #notBeforeMs = 0;

  /**
   * `attemptMs` is the usual time limit of an attempt, in ms. `dial` returns a connection (ClientEnd) for the address
   * of a new server.
   */
  constructor(
    ends: readonly ClientEnd[],
    attemptMs: number,
    dial: (address: Address) => ClientEnd,
    isPinned = false,
  ) {
    this.isPinned = isPinned;
    this.#configured = [...ends];
    this.#ends = [...ends];
    this.#memberCount = ends.length;
    this.#memberNames = "";
    this.#at = 0;
    this.#attemptMs = attemptMs;
    this.#dial = dial;
    for (const end of ends) this.#watch(end);
  }

  /** All known servers: the configured ones in their original order, followed by those discovered later. */
  get ends(): readonly ClientEnd[] {
    return [...this.#configured, ...this.#ends.filter((end) => !this.#configured.includes(end))];
  }

  get current(): ClientEnd {
    return this.#ends[this.#at]!;
  }

  /** Whether the current server should forward requests to the leader, because the client cannot reach the leader itself. */
  get isDetour(): boolean {
    return this.isPinned || this.#detour?.via === this.current;
  }

  /** Returns the connection (ClientEnd) for this address. Makes a new connection if the address is not known. */
  endOf(address: Address): ClientEnd {
    return this.#ends[this.#placeOf(address)]!;
  }

  /**
   * Sets the cluster's member addresses, which the search tries first. Forgets non-members and closes their connections,
   * except for `current` and the configured servers.
   */
  learn(addresses: readonly Address[]): void {
    const names = [...new Set(addresses.map(formatAddress))].join(" ");
    if (this.isPinned || addresses.length === 0 || names === this.#memberNames) return;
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

  /** Call after any reply on the connection `end`. Updates the known servers if a new member list has arrived on it. */
  heard(end: ClientEnd): void {
    this.#learnFrom(end);
  }

  /**
   * Call when the server `end` has successfully handled a request that needs the leader. Resets the backoff if the client
   * still uses that server (`current`).
   */
  found(end: ClientEnd): void {
    this.#learnFrom(end);
    if (end !== this.current) return;
    if (this.#detour !== undefined) this.#tryLeader(this.#detour.leader);
    if (this.#failureByEnd.size > 0) this.#failureByEnd.clear();
    this.#failures = 0;
    this.#selfNamed = 0;
    this.#hasHeardMember = false;
  }

  /**
   * Records that a request to the server `end` has failed, and chooses the server for the retry. Returns the delay before
   * the retry, in ms. `timeoutMs` was the time limit of the failed request.
   *
   * - If `end` is still connecting, the retry prefers a connected server. `end` keeps connecting in the background.
   * - Otherwise, after a timeout of less than half the usual limit, the retry goes to the same server. That server may be a
   *   healthy leader that is far away.
   */
  failed(end: ClientEnd, failure: SearchFailure, timeoutMs: number, nowMs: number): number {
    const { leader, isLate, isDialling = false, code, text = "it does not lead" } = failure;
    if (!isLate || timeoutMs > lastMomentMs) this.#failureByEnd.set(end, { code, text });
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
      // The previous attempt timed out, but this one did not, so the network may have recovered. Reset the backoff.
      if (this.#wasLate && !isLate) this.#failures = 0;
      this.#wasLate = isLate;
      this.#failures++;
      // To find the leader quickly, try every member before backing off. Do not back off after a timeout, because the client
      // has already waited.
      const rounds = this.#failures - this.#memberCount;
      if (rounds >= 0 && !isLate) this.#notBeforeMs = nowMs + this.#backOffMs(rounds);
    }
    return Math.max(0, this.#notBeforeMs - nowMs);
  }

  /** An error text that says why each member has failed. Undefined if fewer than two members have failed. */
  get report(): string | undefined {
    return reportFailures(this.#ends.slice(0, this.#memberCount), this.#failureByEnd);
  }

  /**
   * Implements the option `failFast`. Call it after `failed`. Returns an error text if the ports of all servers were closed,
   * otherwise undefined. When it returns a text, it also forgets the failures, so the next request tries all servers again.
   */
  takeClosedPorts(): string | undefined {
    if (!this.failsFast || !this.#ends.every((end) => end.isPortClosed && this.#failureByEnd.has(end)))
      return undefined;
    const reason = this.report ?? this.#failureByEnd.get(this.current)!.text;
    this.#failureByEnd.clear();
    this.#failures = 0;
    return reason;
  }

  /**
   * While another member forwards the requests to the leader, the client calls this after each answer. If the direct
   * connection `leader` is ready, switches back to it. Otherwise dials the leader once per `detourAnswersPerDial` answers.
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
   * If no leader is found after some rounds, the search also asks non-members, because the member list may be outdated.
   * For example, a removed node that does not know of its removal still sends the old list.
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
   * Whether to follow a redirect from the server `end` to `leader`. False if the client uses only its configured servers
   * (`isPinned`). Also false once servers have redirected to themselves `selfNamedMax` times in a row.
   */
  #isCredible(end: ClientEnd, leader: Address | undefined): leader is Address {
    if (leader === undefined || this.isPinned) return false;
    const isSelf = formatAddress(leader) === formatAddress(end.address);
    this.#selfNamed = isSelf ? this.#selfNamed + 1 : 0;
    return this.#selfNamed < selfNamedMax;
  }

  /**
   * Updates the known servers if a new member list has arrived on the connection `end`. A server sends its member list when
   * the client connects, and again when the members change.
   */
  #learnFrom(end: ClientEnd): void {
    const { servers } = end;
    if (this.isPinned || servers === "" || servers === this.#toldMembers.get(end)) return;
    this.#toldMembers.set(end, servers);
    const addresses = servers.split(" ").flatMap((text) => parseAddress(text) ?? []);
    // This member list may be older than the client's current list. Then only add its servers. Do not replace the current
    // list, because all servers of the older list may be gone.
    if (end.serversAtMs < this.#membersAtMs) for (const address of addresses) this.#placeOf(address);
    else {
      this.#membersAtMs = end.serversAtMs;
      this.learn(addresses);
    }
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
