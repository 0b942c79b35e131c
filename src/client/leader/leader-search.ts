import { type Address, formatAddress, parseAddress } from "../../address/address.ts";
import type { Failure } from "../../api/call-reply.ts";
import { backoffMs } from "../../env/tasks/backoff.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import { lastMomentMs } from "../client-limits.ts";
import { reportFailures } from "./failure-report.ts";

/**
 * The initial and maximum backoff between attempts to find the leader, in ms. The maximum is short so that the client
 * notices a newly elected leader quickly.
 */
const backOffMinMs = 10;
const backOffMaxMs = 100;
/**
 * With more than this many servers, the client shortens the pauses between its attempts to find the leader: it multiplies
 * each pause by `fewEnds / (number of servers)`. Otherwise a search through many servers would be slow.
 */
const fewEnds = 3;
/**
 * If members reply but none of them leads (as during an election), the leader search asks each member up to this many times.
 * After that it also asks the other known servers, because the client's member list may be outdated.
 */
const memberRoundsMax = 4;

/**
 * If the client cannot reach the leader, it sends its requests through a member that forwards them (a "detour"). Each time
 * it has received this many answers that way, it tries again to connect to the leader directly.
 */
const detourAnswersPerDial = 64;
/**
 * A server may refuse a request and yet name itself as the leader, for example right after its election. After this many
 * such refusals in a row, the client tries another server.
 */
const selfNamedMax = 5;
/** The most servers that the client remembers besides the members and the configured servers. */
const strangersMax = 16;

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
  failsFast: boolean | "tls" = false;
  /** The client option of this name: the configured addresses are only defaults. */
  guessesServers = false;
  /** Called when another server than before has answered as the leader. */
  onLeader: (end: ClientEnd) => void = () => {};
  /** See `ClientEnd.onQuiet`. */
  onQuiet: (end: ClientEnd) => void = () => {};
  #leader: ClientEnd | undefined;
  /** The most recent failure of a request to each server, for error messages. Cleared when a request succeeds. */
  readonly #failureByEnd = new Map<ClientEnd, Pick<Failure, "code" | "text">>();
  /** The servers that were passed to the client's constructor. Their connections stay open even if they are not members. */
  readonly #configured: readonly ClientEnd[];
  readonly #dial: (address: Address) => ClientEnd;
  readonly #attemptMs: number;
  /** If true, the client follows no redirects. It uses only the configured servers, which forward requests to the leader. */
  readonly isPinned: boolean;
  /**
   * The known servers, in the order in which the client tries them. The cluster's members come first. Other servers follow,
   * for example a configured address that is not in the list of members.
   */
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
  /** The last member list from each server. The client keeps it to avoid processing an unchanged list again. */
  readonly #toldMembers = new WeakMap<ClientEnd, string>();
  /**
   * The server that redirected the client to the leader. If the client cannot reach the leader directly, it goes back to
   * that server, which then forwards the requests.
   */
  #leaderNamedBy: ClientEnd | undefined;
  /** The servers that redirects have named as the leader since the last success. At most as many as there are members. */
  readonly #namedLeaders = new Set<ClientEnd>();
  /** Set while the client cannot reach `leader`, and sends its requests to the member `via`, which forwards them. */
  #detour: { readonly via: ClientEnd; readonly leader: ClientEnd } | undefined;
  /**
   * Counts the answers that arrive through a forwarding member (`#detour`). After every `detourAnswersPerDial` answers, the
   * client tries to connect to the leader again.
   */
  #detourAnswers = 0;
  /** How many times in a row a server has named itself as the leader in a redirect. Counted to stop an endless loop. */
  #selfNamed = 0;
  /** Whether the last attempt got no reply in time. */
  #wasLate = false;
  /** The number of consecutive failed attempts to reach the leader. It determines the backoff. */
  #failures = 0;
  /** When the backoff ends, on the monotonic clock. All failed calls wait until this time before they retry. */
  #notBeforeMs = 0;

  /**
   * `ends` are the connections to the configured servers. When the search learns of another server, it calls `dial` to get a
   * connection. `attemptMs` is how long the client usually waits for one server's reply.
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

  /** The TLS errors of the connections. Empty if any server is connected, because a call then fails for another reason. */
  get tlsProblems(): string[] {
    const { ends } = this;
    return ends.some((end) => end.isConnected) ? [] : ends.flatMap((end) => end.credentialsProblem ?? []);
  }

  /** All known servers: the configured ones in their original order, followed by those discovered later. */
  get ends(): readonly ClientEnd[] {
    return [...this.#configured, ...this.#ends.filter((end) => !this.#configured.includes(end))];
  }

  /** Where the cluster may answer. A default address that is no member stays silent for ever, so it does not count. */
  get expectedEnds(): readonly ClientEnd[] {
    return this.guessesServers ? this.#ends.slice(0, this.#memberCount) : this.ends;
  }

  /** Whether another cluster has taken the addresses, as after a restore: all of them, or for 30 s all that answer. */
  get isClusterReplaced(): boolean {
    return this.current.isClusterReplaced || this.expectedEnds.every((end) => end.isForeign);
  }

  get members(): readonly ClientEnd[] {
    return this.#ends.slice(0, this.#memberCount);
  }

  /** Sends the next attempts to `leader`, without a pause. Returns false if the search has forgotten that server. */
  moveTo(leader: ClientEnd): boolean {
    if (!this.#ends.includes(leader)) return false;
    this.#at = this.#ends.indexOf(leader);
    this.#detour = undefined;
    this.#leaderNamedBy = undefined;
    this.#notBeforeMs = 0;
    return true;
  }

  get current(): ClientEnd {
    return this.#ends[this.#at]!;
  }

  /**
   * True if the client wants the current server to forward its requests to the leader. This happens when the client cannot
   * reach the leader, or may use only its configured servers (`isPinned`).
   */
  get isDetour(): boolean {
    return this.isPinned || this.#detour?.via === this.current;
  }

  /** Returns the connection (ClientEnd) for this address. Makes a new connection if the address is not known. */
  endOf(address: Address): ClientEnd {
    return this.#ends[this.#placeOf(address)]!;
  }

  /**
   * Updates the known servers from the addresses of the cluster's members. The search for the leader tries the members
   * first. The server in use and the servers from the client's options also stay known. All other servers are disconnected
   * and forgotten.
   */
  learn(addresses: readonly Address[]): void {
    const names = [...new Set(addresses.map(formatAddress))].join(" ");
    if (this.isPinned || addresses.length === 0 || names === this.#memberNames) return;
    const { current } = this;
    // Remove duplicates: two members may have the same address, and then they share one connection.
    const members = [...new Set(addresses.map((address) => this.endOf(address)))];
    const others = this.#ends.filter((end) => !members.includes(end));
    const kept = others.filter((end) => end === current || this.#configured.includes(end));
    this.#memberNames = names;
    this.#ends = [...members, ...kept];
    this.#memberCount = members.length;
    this.#at = this.#ends.indexOf(current);
    for (const end of others) if (!kept.includes(end)) void end.close();
  }

  /**
   * Call this after any reply from the server `end`. If that server has sent a new member list, this method updates the
   * client's list of servers.
   */
  heard(end: ClientEnd): void {
    this.#learnFrom(end);
  }

  /**
   * Call when the server `end` has successfully handled a request that needs the leader. Resets the backoff if the client
   * still uses that server (`current`). `needsLeader` is false for a request that any member may answer.
   */
  found(end: ClientEnd, needsLeader = true): void {
    this.#learnFrom(end);
    if (end !== this.current) return;
    const leader = this.#detour?.leader ?? end;
    if (leader !== this.#leader && needsLeader && !this.isPinned) {
      this.#leader = leader;
      this.onLeader(leader);
    }
    if (this.#detour !== undefined) this.#tryLeader(this.#detour.leader);
    if (this.#failureByEnd.size > 0) this.#failureByEnd.clear();
    if (this.#namedLeaders.size > 0) this.#namedLeaders.clear();
    this.#failures = 0;
    this.#selfNamed = 0;
    this.#hasHeardMember = false;
  }

  /**
   * Call when a request to the server `end` has failed. Chooses the server for the retry, and returns how many ms to wait
   * before it. `timeoutMs` is the failed request's timeout. There are two special cases:
   *
   * - The client is still connecting to `end`. The retry then prefers a server that is already connected. The attempt to
   *   connect to `end` continues.
   * - `end` is connected and the request timed out, but `timeoutMs` was less than half the usual timeout. The retry goes to
   *   the same server, because a healthy but distant leader may need more time.
   */
  failed(end: ClientEnd, failure: SearchFailure, timeoutMs: number, nowMs: number): number {
    const { leader, isLate, isDialling = false, code, text = "it does not lead" } = failure;
    if (!isLate || timeoutMs > lastMomentMs) this.#failureByEnd.set(end, { code, text });
    for (const each of this.#ends) this.#learnFrom(each);
    if (isLate && !isDialling && timeoutMs < this.#attemptMs / 2) return 0;
    // The request was held back, so its server is not to blame.
    if (isLate && end.gate?.delay?.() !== undefined) return 0;
    if (end === this.current) {
      const isMember = this.#at < this.#memberCount;
      if (isMember && code !== "Unreachable") this.#hasHeardMember = true;
      const namedBy = this.#leaderNamedBy;
      this.#leaderNamedBy = undefined;
      this.#detour = undefined;
      if (this.#isCredible(end, leader)) {
        this.#at = this.#placeOf(leader);
        this.#leaderNamedBy = end;
        this.#forgetOldStrangers();
      } else if (code === "Unreachable" && namedBy?.isReady === true && this.#ends.includes(namedBy)) {
        this.#detour = { via: namedBy, leader: end };
        this.#at = this.#ends.indexOf(namedBy);
      } else {
        this.#at = this.#next();
        // After a pass over the members, dial all servers in parallel. Otherwise each dead address would cost a round trip.
        if (this.#at === this.#memberCount) for (const each of this.#ends) connect(each);
        if (isDialling) this.#passUnconnected();
        else if (this.#at > this.#memberCount) this.#preferConnected();
      }
      // Reset the backoff if the previous attempt timed out, but this one failed quickly. That suggests that the network
      // works again.
      if (this.#wasLate && !isLate) this.#failures = 0;
      this.#wasLate = isLate;
      this.#failures++;
      // Retry without a pause at first, to find the leader quickly. Start to back off when the number of failures reaches
      // the number of members. Do not pause after a timeout (`isLate`), because the client has already waited.
      const rounds = this.#failures - this.#memberCount;
      const isNewLeader = this.#leaderNamedBy !== undefined && this.#noteNamedLeader(this.current);
      if (rounds >= 0 && !isLate && !isNewLeader) this.#notBeforeMs = nowMs + this.#backOffMs(rounds);
    }
    return Math.max(0, this.#notBeforeMs - nowMs);
  }

  /**
   * Remembers that a redirect has named `leader`. Returns true the first time: an election has probably just ended, and the
   * client should not pause. Servers that name each other in a circle thus cannot make the client retry without pauses.
   */
  #noteNamedLeader(leader: ClientEnd): boolean {
    if (this.#namedLeaders.has(leader) || this.#namedLeaders.size >= this.#memberCount) return false;
    this.#namedLeaders.add(leader);
    return true;
  }

  /** Each redirect can name a new address. Without a limit, a faulty server could use up the client's descriptors. */
  #forgetOldStrangers(): void {
    const { current } = this;
    const strangers = this.#ends.slice(this.#memberCount).filter((end) => !this.#configured.includes(end));
    const old = strangers.slice(0, -strangersMax).filter((end) => end !== current);
    this.#ends = this.#ends.filter((end) => !old.includes(end));
    this.#at = this.#ends.indexOf(current);
    for (const end of old) {
      this.#failureByEnd.delete(end);
      void end.close();
    }
  }

  /**
   * Returns one error text that lists the last failed request to each member. Returns undefined if the list would have
   * fewer than two members. A list is not needed then: the caller shows its own last error.
   */
  get report(): string | undefined {
    // The caller's last error may be about a default address, which would hide what is wrong with the only member.
    if (this.guessesServers && this.#memberCount === 1) return this.#failureByEnd.get(this.#ends[0]!)?.text;
    return reportFailures(this.#ends.slice(0, this.#memberCount), this.#failureByEnd);
  }

  /** Why requests fail at present. Undefined if none has failed since the last success. */
  get lastFailure(): string | undefined {
    return this.report ?? [...this.#failureByEnd.values()].at(-1)?.text;
  }

  /**
   * Implements the client option `failFast`. Call it after `failed`. Returns an error text if the option is set and every
   * server's port was found closed, otherwise undefined.
   *
   * If it returns a text, the caller must fail the request. In that case this method also clears the recorded failures, so
   * that the next request tries all servers again.
   */
  takeClosedPorts(): string | undefined {
    if (!this.failsFast || !this.#ends.every((end) => end.isPortClosed && this.#failureByEnd.has(end)))
      return undefined;
    if (this.failsFast === "tls" && !this.#ends.some((end) => end.hasWrongCredentials)) return undefined;
    const reason = this.report ?? this.#failureByEnd.get(this.current)!.text;
    this.#failureByEnd.clear();
    this.#failures = 0;
    return reason;
  }

  /**
   * Tries to go back to sending requests directly to `leader`, instead of through a member that forwards them. Called after
   * each forwarded answer. If the connection to `leader` is ready, switches to it now. Otherwise tries to connect to
   * `leader`, but only once per `detourAnswersPerDial` answers.
   */
  #tryLeader(leader: ClientEnd): void {
    const place = this.#ends.indexOf(leader);
    if (place < 0) return;
    if (leader.isReady) {
      this.#detour = undefined;
      this.#at = place;
    } else if (++this.#detourAnswers % detourAnswersPerDial === 0) connect(leader);
  }

  /**
   * Returns the pause before the next attempt to find the leader, in ms. The pause doubles with each further failed attempt,
   * up to a limit. `rounds` is the number of doublings. With more than `fewEnds` servers, the pause is shortened, so that a
   * long list of mostly dead servers does not make the search slow.
   */
  #backOffMs(rounds: number): number {
    const waitMs = backoffMs(backOffMinMs, backOffMaxMs, rounds);
    return Math.ceil(waitMs * Math.min(1, fewEnds / this.#ends.length));
  }

  /**
   * Returns the index in `#ends` of the next server to ask. Normally the search asks only the cluster's members.
   *
   * The client's list of members may be outdated, though. So the search also asks the other known servers if no member
   * answers, or if it has asked the members `memberRoundsMax` times without finding a leader.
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
      connect(ends[at]!);
    }
  }

  /** Moves the search to a connected server among the remaining non-members, or else among the members. */
  #preferConnected(): void {
    const ahead = [...this.#ends.slice(this.#at), ...this.#ends.slice(0, this.#memberCount)];
    this.#at = this.#ends.indexOf(ahead.find((end) => end.isReady) ?? this.current);
  }

  /**
   * Whether the client should try `leader` next. `leader` is the address that the server `end` gave when it refused a
   * request. Returns false if the server gave no address, or if the client may use only its configured servers (`isPinned`).
   * Also returns false once a server has given its own address `selfNamedMax` times in a row, to avoid an endless loop.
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
    // `addresses` may be outdated if another server has sent its member list more recently. In that case, keep the newer
    // list, and only add `addresses` to the servers to try.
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
   * Makes the client ping all other servers when `end` stops responding. The whole network may be down. The pings then find
   * all dead connections in parallel, so the client waits for one timeout instead of one per server.
   */
  #watch(end: ClientEnd): void {
    end.onQuiet = () => this.onQuiet(end);
    end.onSilent = () => {
      for (const other of this.#ends) if (other !== end) other.check();
    };
  }
}

/** Starts to connect, unless the application has closed this connection after passing it to the client. */
function connect(end: ClientEnd): void {
  if (!end.isClosed) end.connect();
}
