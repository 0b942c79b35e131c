import type { StandbySettings } from "../../config/standby-settings.ts";
import type { Env } from "../../env/env.ts";
import { NodeGrpc } from "../../env/net/node-grpc.ts";
import { type Bytes, successorOf } from "../../lib/bytes.ts";
import {
  type FeedReader,
  type FeedStart,
  SourceError,
  type SourceFeed,
  type SourcePage,
  type SourceSnapshot,
  type SourceState,
  type StandbySource,
} from "../../standby/source.ts";
import { EtcdFeed, type FeedOwner } from "./etcd-feed.ts";
import { EtcdFence } from "./etcd-fence.ts";
import { EtcdMembers, firstKey, newestRevision } from "./etcd-members.ts";
import { stateOf } from "./etcd-state.ts";
import { type SnapshotUsers, usersStateOf } from "./etcd-users.ts";
import { answerMsMax } from "./member-link.ts";
import { recordOf } from "./revisions.ts";
import { seedFrom, usersFrom } from "./snapshots.ts";

/** For so long, linearizable reads do not ask for the fences again. */
const fencesMsMax = 1_000;
const patienceMsMax = 60_000;
/** A halted standby tries again and again. It fetches a snapshot with the same unusable users only this often. */
const refusedUsersMs = 60_000;
const pageBytes = 1024 * 1024;
const [pageKeysMin, pageKeysMax] = [16, 8192];
/** etcd counts all keys after the start of a page, however few it returns. */
const pageMsMax = 30_000;

/** A cluster of etcd 3.4 to 3.7 as the source of a standby. Only `fence` and `lift` change anything there. */
export class EtcdSource implements StandbySource, FeedOwner {
  readonly members: EtcdMembers;
  readonly alarms: EtcdFence;
  /** It doubles with each silent watch, because etcd may need long for the first answer of one that is far behind. */
  patienceMs = answerMsMax;
  readonly #env: Env;
  readonly #folder: string;
  readonly #feeds = new Set<EtcdFeed>();
  #described: { readonly atMs: number; readonly state: SourceState } | undefined;
  /** Those of the last snapshot. */
  #users: (SnapshotUsers & { readonly fence?: string }) | undefined;
  #refusedUsers:
    | { readonly stamp: number | undefined; readonly error: SourceError; readonly untilMs: number }
    | undefined;
  #pageKeys = pageKeysMin;

  /** Snapshots of which only the users are needed go to `folder`, and leave nothing there. */
  constructor(settings: StandbySettings, env: Env, password: () => string, folder: string) {
    this.members = new EtcdMembers(settings, env.clock, env.grpc ?? new NodeGrpc(env.clock), password);
    this.alarms = new EtcdFence(this.members, () => {
      this.#described = undefined;
      for (const feed of this.#feeds) feed.surveySoon();
    });
    this.#env = env;
    this.#folder = folder;
  }

  describe(): Promise<SourceState> {
    return this.members.ask(async (link) => {
      const atMs = this.#env.clock.monotonicMs();
      const { revision: mark, fences, spaceAlarms } = await stateOf(link);
      const role = fences.length > 0 ? "fenced" : "primary";
      this.#described = { atMs, state: { clusterId: link.clusterId, role, fences, spaceAlarms, mark } };
      return this.#described.state;
    });
  }

  present(): Promise<SourceState> {
    const known = this.#described;
    const isFresh = known !== undefined && this.#env.clock.monotonicMs() - known.atMs < fencesMsMax;
    if (!isFresh || known.state.role === "fenced") return this.describe();
    return this.members.ask(async (link) => ({
      ...known.state,
      clusterId: link.clusterId,
      mark: await newestRevision(link),
    }));
  }

  openFeed(from: FeedStart | undefined, reader: FeedReader): SourceFeed {
    const feed = new EtcdFeed(this, from, reader);
    this.#feeds.add(feed);
    return feed;
  }

  async snapshot(
    folder: string,
    progress: Parameters<StandbySource["snapshot"]>[1],
  ): Promise<SourceSnapshot> {
    const snapshot = await seedFrom(this.members, this.#env, folder, progress);
    this.#users = snapshot.users;
    return snapshot;
  }

  async page(revision: number, start: Bytes): Promise<SourcePage> {
    const limit = start.length === 0 ? pageKeysMin : this.#pageKeys;
    const request = { key: start.length === 0 ? firstKey : start, rangeEnd: firstKey, revision, limit };
    const { rows, more } = await this.members.ask(async (link) => {
      const { kvs, more } = await link.call("Range", request, pageMsMax);
      return { rows: kvs.map((kv) => ({ key: kv.key, record: recordOf(kv) })), more };
    });
    const bytes = rows.reduce((sum, { key, record }) => sum + key.length + record.value.length, 1);
    const fitting = Math.min(Math.floor((rows.length * pageBytes) / bytes), 4 * limit);
    this.#pageKeys = Math.max(1, Math.min(fitting, pageKeysMax));
    return { rows, next: more && rows.length > 0 ? successorOf(rows.at(-1)!.key) : undefined };
  }

  async fence(attempt: string, _: unknown, clusterId: string): Promise<void> {
    // etcd 3.4 does not tell whether its users have changed. Writes go on while they are read.
    if ((await this.members.ask(usersStateOf)).stamp === undefined)
      this.#users = { ...(await this.usersFor(undefined, [attempt], () => {})), fence: attempt };
    await this.alarms.raise(attempt, clusterId);
  }

  lift(attempt: string): Promise<void> {
    return this.alarms.lift(attempt);
  }

  close(): void {
    for (const feed of this.#feeds) feed.close();
    this.members.close();
  }

  // ---- What the feeds call ----

  async usersFor(
    stamp: number | undefined,
    fences: readonly string[],
    progress: () => void,
  ): Promise<SnapshotUsers> {
    const known = this.#users;
    if (known !== undefined && (known.stamp === stamp || fences.includes(known.fence ?? ""))) return known;
    const [refused, nowMs] = [this.#refusedUsers, this.#env.clock.monotonicMs()];
    if (refused !== undefined && refused.stamp === stamp && fences.length === 0 && nowMs < refused.untilMs)
      throw refused.error;
    try {
      this.#users = await usersFrom(this.members, this.#env, this.#folder, progress);
      return this.#users;
    } catch (error) {
      if (error instanceof SourceError && error.trouble.kind === "halted")
        this.#refusedUsers = { stamp, error, untilMs: this.#env.clock.monotonicMs() + refusedUsersMs };
      throw error;
    }
  }

  watchWas(outcome: "current" | "silent"): void {
    this.patienceMs = outcome === "current" ? answerMsMax : Math.min(2 * this.patienceMs, patienceMsMax);
  }

  closed(feed: EtcdFeed): void {
    this.#feeds.delete(feed);
  }
}
