import type { FeedStart } from "../../api/calls/feed.ts";
import type { StandbySettings } from "../../config/config.ts";
import type { Env } from "../../env/env.ts";
import { NodeGrpc } from "../../env/net/node-grpc.ts";
import { type Bytes, successorOf } from "../../lib/bytes.ts";
import {
  type FeedReader,
  SourceError,
  type SourceFeed,
  type SourcePage,
  type SourceSnapshot,
  type SourceState,
  type StandbySource,
} from "../source.ts";
import { RevisionStreams } from "./catch-up/catch-up.ts";
import { EtcdFeed, type FeedOwner } from "./etcd-feed.ts";
import { EtcdFence } from "./etcd-fence.ts";
import { EtcdMembers, firstKey, newestRevision } from "./etcd-members.ts";
import { compactRevisionOf, type EtcdState, stateOf } from "./etcd-state.ts";
import { noNames } from "./etcd-users.ts";
import { answerMsMax } from "./member-link.ts";
import { recordOf } from "./revisions.ts";
import { seedFrom } from "./snapshots.ts";
import { UsersReader } from "./users-reader.ts";

/** For this long, linearizable reads reuse the last known fences instead of asking etcd again. */
const fencesMsMax = 1_000;
const patienceMsMax = 60_000;
const pageBytes = 1024 * 1024;
const [pageKeysMin, pageKeysMax] = [16, 8192];
/** The timeout for a page, which is long because etcd counts all keys after the page's start, however few it returns. */
const pageMsMax = 30_000;

const fullWarning =
  "etcd has the alarm NOSPACE, and refuses writes that add data. Compact and defragment etcd, and then run " +
  '"etcdctl alarm disarm"';
const unstampedWarning =
  "etcd before 3.5 does not tell when a password or a permission changes, so a right that it has revoked may still work " +
  "here until the promotion. Upgrade all members of etcd to 3.5, or keep its users away from this standby";

/** A cluster of etcd 3.4 to 3.7 as the source of a standby. Only raising and lifting a fence change anything in etcd. */
export class EtcdSource implements StandbySource, FeedOwner {
  readonly members: EtcdMembers;
  readonly oldEtcd: EtcdFence;
  readonly users: UsersReader;
  readonly streams: RevisionStreams;
  readonly leaseTtls = new Map<string, number>();
  /** The timeout of a silent watch. The timeout doubles each time, because etcd answers slowly if a watch is far behind. */
  patienceMs = answerMsMax;
  readonly #env: Env;
  readonly #forwards: boolean;
  readonly #feeds = new Set<EtcdFeed>();
  #described: { readonly atMs: number; readonly state: SourceState } | undefined;
  /** The reader of the feed that was opened last. */
  #reader: FeedReader | undefined;
  #surveyed: EtcdState | undefined;
  /** The promotion attempts that this process has seen. An alarm NOSPACE with such an id is part of a fence. */
  readonly #attempts = new Set<string>();
  #pageKeys = pageKeysMin;

  /** Scratch files go to the directory `directory`, and leave nothing behind. */
  constructor(settings: StandbySettings, env: Env, password: () => string, directory: string) {
    this.members = new EtcdMembers(settings, env.clock, env.grpc ?? new NodeGrpc(env.clock), password);
    this.oldEtcd = new EtcdFence(this.members, () => {
      this.#described = undefined;
      this.#surveySoon();
    });
    this.#env = env;
    this.#forwards = settings.forward === true;
    this.users = new UsersReader(this.members, { env, directory });
    this.streams = new RevisionStreams(this.members, { env, directory });
  }

  get obstacle(): string | undefined {
    return this.users.obstacle;
  }

  get warnings(): string[] {
    const { fences = [], spaceAlarms = [] } = this.#surveyed ?? {};
    const { state } = this.users;
    const hasUsers = state?.isEnabled === true || this.#reader?.users()?.meta.isEnabled === true;
    const isFull = fences.length === 0 && spaceAlarms.some((id) => !this.#attempts.has(id));
    return [
      // A standby that forwards has the condition SourceFull instead.
      isFull && !this.#forwards ? fullWarning : [],
      hasUsers && state !== undefined && state.stamp === undefined ? unstampedWarning : [],
    ].flat();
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

  compactRevision(): Promise<number> {
    return this.members.ask((link) => compactRevisionOf(link, 1));
  }

  async present(): Promise<SourceState> {
    const reader = this.#reader;
    const state = await this.#present();
    // Without a feed there is nothing to wait for: a feed that opens later checks the users before it reaches any mark.
    if (reader !== undefined)
      await this.users.awaitApplied(
        state.clusterId,
        () => this.#reader!.usersStamp?.(),
        () => this.#surveySoon(),
      );
    return state;
  }

  #present(): Promise<SourceState> {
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
    if (from === undefined) this.users.stateOfSeed = undefined;
    this.#reader = reader;
    const feed = new EtcdFeed(this, from, reader);
    this.#feeds.add(feed);
    return feed;
  }

  async snapshot(
    directory: string,
    progress: Parameters<StandbySource["snapshot"]>[1],
  ): Promise<SourceSnapshot> {
    const { clusterId } = await this.describe();
    this.users.stateOfSeed ??= await this.users.current(clusterId);
    const snapshot = await seedFrom(this.members, { env: this.#env, directory }, progress, (users) =>
      this.users.checkForSeed(clusterId, users),
    );
    this.users.seeded(snapshot.users);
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

  async fence(attempt: string, _: unknown, clusterId: string, isWanted?: () => boolean): Promise<void> {
    this.#attempts.add(attempt);
    // Read the users before fencing, so that etcd keeps taking writes during this slow step.
    const state = await this.users.current(clusterId);
    if (state.stamp === undefined ? state.names !== noNames : state.stamp !== this.#reader?.usersStamp?.()) {
      const { problem } = await this.users.read(clusterId, state, [attempt], () => {});
      if (problem !== undefined) throw new SourceError("halted", problem);
    }
    await this.oldEtcd.raise(attempt, clusterId, isWanted);
  }

  lift(attempt: string): Promise<void> {
    return this.oldEtcd.lift(attempt);
  }

  close(): void {
    for (const feed of this.#feeds) feed.close();
    this.members.close();
  }

  // ---- What the feeds call ----

  surveyed(state: EtcdState): void {
    for (const attempt of state.fences) this.#attempts.add(attempt);
    this.#surveyed = state;
  }

  watchWas(outcome: "current" | "silent"): void {
    this.patienceMs = outcome === "current" ? answerMsMax : Math.min(2 * this.patienceMs, patienceMsMax);
  }

  closed(feed: EtcdFeed): void {
    this.#feeds.delete(feed);
  }

  #surveySoon(): void {
    for (const feed of this.#feeds) feed.surveySoon();
  }
}
