import type { FeedAnswer, FeedRequest } from "../api/calls/feed.ts";
import type { DescribedCluster, StandbyRequest } from "../api/calls/standby.ts";
import { ServiceError } from "../api/service-error.ts";
import type { SeenStandby } from "../api/status.ts";
import { printable } from "../rpc/printable.ts";
import { HistoryReach } from "./history-reach.ts";
import { changeRole, type StandbyHost, withoutAttempt } from "./host.ts";
import { OldPrimary } from "./old-primary.ts";
import { feedIdleMsMax, lostFeed, ServedFeed, seenMsMax } from "./served-feed.ts";

/** The most feeds that a member serves, because each feed may hold back history. A new feed evicts the longest idle feed. */
const feedsMax = 8;

interface Seen extends Omit<SeenStandby, "silentMs"> {
  readonly atMs: number;
}

/** The work that a member does for the standbys of its cluster. Any member may answer, after a read index. */
export class SourceSide {
  readonly oldPrimary: OldPrimary;
  readonly #host: StandbyHost;
  readonly #reach: HistoryReach;
  /** The open feeds by their tokens. */
  readonly #feeds = new Map<number, ServedFeed>();
  /** The standbys by their addresses, so that a reseeded standby replaces its old entry. The latest to ask comes last. */
  readonly #seen = new Map<string, Seen>();

  constructor(host: StandbyHost) {
    this.oldPrimary = new OldPrimary(host);
    this.#host = host;
    this.#reach = new HistoryReach(host.replica.machine);
  }

  get standbys(): SeenStandby[] {
    const nowMs = this.#host.env.clock.monotonicMs();
    const seen = Array.from(this.#seen.values(), ({ clusterId, address, lagMs, atMs }) => {
      const silentMs = Math.floor(nowMs - atMs);
      return { clusterId, address, lagMs: lagMs + silentMs, silentMs };
    });
    const isUnseen = ({ clusterId }: SeenStandby) => seen.every((each) => each.clusterId !== clusterId);
    return [...seen, ...this.oldPrimary.standbys.filter(isUnseen)];
  }

  get bridgeMs(): number | undefined {
    return this.#reach.msAt(this.#host.env.clock.monotonicMs(), this.#host.config.history);
  }

  async describe(): Promise<DescribedCluster> {
    await this.#host.catchUp();
    const { identity, machine, driver } = this.#host.replica;
    const wallMs = this.#wallMs;
    return { clusterId: identity.clusterId, record: machine.role, index: driver.applied.index, wallMs };
  }

  async fence({
    attempt,
    clusterId,
    successor,
  }: StandbyRequest & { type: "fence" }): Promise<DescribedCluster> {
    const own = await this.describe();
    const other = { ...successor, address: printable(successor.address) };
    await changeRole(this.#host, (record) => {
      if (record.role === "fenced" && record.attempt === attempt) return undefined;
      if (own.clusterId !== clusterId)
        throw cannotFence(`it is the cluster ${own.clusterId}, and not ${clusterId}`);
      if (record.withdrawn.includes(attempt)) throw cannotFence("that promotion is over");
      if (record.role !== "primary")
        throw cannotFence(
          `it is no primary any more, and ${record.other!.address} has taken over or is about to`,
        );
      if (record.other?.kind === "etcd")
        throw cannotFence(
          'it holds leases for the clients of etcd; stop etcd, and run "kvraft standby detach" there',
        );
      return { role: "fenced", other, attempt, trouble: undefined };
    });
    return this.describe();
  }

  async lift(attempt: string): Promise<DescribedCluster> {
    await this.#host.catchUp();
    await changeRole(this.#host, (record) =>
      record.role === "fenced" && record.attempt === attempt
        ? { role: "primary", other: undefined, trouble: undefined, ...withoutAttempt(record) }
        : undefined,
    );
    return this.describe();
  }

  async feed(request: FeedRequest, connection: object): Promise<FeedAnswer> {
    const { identity, machine } = this.#host.replica;
    const { token, number, start } = request;
    const { clusterId } = identity;
    if (start !== undefined && start.clusterId !== clusterId)
      return { clusterId, level: machine.featureLevel, batch: "" };
    const feed = number === 0 ? this.#open(request) : this.#feeds.get(token);
    if (feed?.expected !== number || feed.scope.isClosed) throw lostFeed();
    feed.expected = undefined;
    feed.connection = connection;
    this.#note(feed, request);
    try {
      const batch = await feed.next();
      feed.expected = typeof batch === "string" ? undefined : number + 1;
      const level = machine.featureLevel;
      return {
        clusterId,
        level,
        batch: typeof batch === "string" ? batch : { ...batch, wallMs: this.#wallMs },
      };
    } finally {
      if (feed.expected === undefined && this.#feeds.get(token) === feed) this.#close(token);
    }
  }

  /** A standby that closes a connection has finished with its feed, which would go on holding history. */
  left(connection: object): void {
    for (const [token, feed] of this.#feeds) if (feed.connection === connection) this.#close(token);
  }

  iterationEnds(): void {
    if (this.#feeds.size > 0) for (const feed of this.#feeds.values()) feed.iterationEnds();
  }

  tick(): void {
    const nowMs = this.#host.env.clock.monotonicMs();
    for (const [token, { askedAtMs }] of this.#feeds)
      if (nowMs - askedAtMs > feedIdleMsMax) this.#close(token);
    for (const [address, { atMs }] of this.#seen) if (nowMs - atMs > seenMsMax) this.#seen.delete(address);
  }

  /** Forgets the standbys, because they no longer follow this cluster. */
  forget(): void {
    this.#seen.clear();
  }

  get #wallMs(): number {
    return Math.max(0, this.#host.replica.time.wallMs);
  }

  #open({ token, start, standby }: FeedRequest): ServedFeed {
    this.#close(token);
    if (this.#feeds.size === feedsMax)
      this.#close([...this.#feeds].sort(([, a], [, b]) => a.askedAtMs - b.askedAtMs)[0]![0]);
    const feed = new ServedFeed(
      this.#host,
      start,
      () => this.bridgeMs,
      this.oldPrimary.arrives(standby.clusterId),
    );
    this.#feeds.set(token, feed);
    return feed;
  }

  #note(feed: ServedFeed, { standby, lagMs }: FeedRequest): void {
    const [address, atMs] = [printable(standby.address), this.#host.env.clock.monotonicMs()];
    feed.askedAtMs = atMs;
    this.#seen.delete(address);
    this.#seen.set(address, { clusterId: standby.clusterId, address, lagMs, atMs });
    if (this.#seen.size > feedsMax) this.#seen.delete(this.#seen.keys().next().value!);
  }

  #close(token: number): void {
    this.#feeds.get(token)?.scope.close();
    this.#feeds.delete(token);
  }
}

function cannotFence(why: string): ServiceError {
  return new ServiceError("ErrStandby", `Cannot fence the source: ${why}`);
}
