import type { FeedStart } from "../../api/calls/feed.ts";
import type { Clock } from "../../env/clock.ts";
import { Scope } from "../../env/tasks/scope.ts";
import { Wakeup } from "../../env/tasks/wakeup.ts";
import { Queue } from "../../lib/queue.ts";
import type { StateChange } from "../../wire/history/state-change.ts";
import type { SourcePosition } from "../../wire/standby/source-position.ts";
import {
  type FeedBatch,
  type FeedReader,
  SourceError,
  type SourceFeed,
  type SourceMoment,
} from "../source.ts";
import type { RevisionStreams } from "./catch-up/catch-up.ts";
import { newestRevision } from "./etcd-members.ts";
import type { EtcdState } from "./etcd-state.ts";
import { KeyChanges } from "./key-changes.ts";
import { type Survey, type SurveyOwner, Surveys } from "./surveys.ts";
import { UsersCheck, type UsersCheckOwner } from "./users-check.ts";

/** How often the feed asks for etcd's revision. Only this request distinguishes an idle etcd from a dead connection. */
const beatMs = 250;
/** The bounds of the pause between two surveys. A slow survey is followed by a longer pause. */
const [surveyPauseMsMin, surveyPauseMsMax] = [1_000, 10_000];
const batchMsMax = 400;
/** A watch may be silent for this long after its member has failed a call. */
const suspectMsMax = 500;

export interface FeedOwner extends SurveyOwner {
  readonly streams: RevisionStreams;
  /** How long a watch may be silent while it is behind. */
  readonly patienceMs: number;
  watchWas(outcome: "current" | "silent"): void;
  closed(feed: EtcdFeed): void;
}

/**
 * The change feed of etcd. Keys come from a watch, and leases, users and alarms come from periodic surveys. A watch that has
 * worked before is replaced when it fails.
 */
export class EtcdFeed implements SourceFeed, UsersCheckOwner {
  readonly #owner: FeedOwner;
  readonly #clock: Clock;
  readonly #opened: Promise<void>;
  readonly #openedAtMs: number;
  #keys: KeyChanges | undefined;
  #users: UsersCheck | undefined;
  #surveys: Surveys | undefined;
  #failure: unknown;
  #isClosed = false;
  #isReplacing = false;
  /** Whether the present watch has caught up once. */
  #wasCurrent = false;
  /** When the watch last showed that it works. */
  #heard = { bytes: 0, atMs: 0 };
  /** Samples of etcd's revision, with their times, that the feed has not reached yet. */
  readonly #beats = new Queue<{ readonly atMs: number; readonly revision: number }>();
  /** The survey that has not been passed to the standby yet. */
  #survey: Survey | undefined;
  #lastSurvey: Survey | undefined;
  /** Resolves after the first survey, or when the feed has failed. */
  readonly #surveyed = Promise.withResolvers<void>();
  #wantsSurvey = false;
  /** The scope closes when the feed fails. */
  readonly #scope: Scope;
  readonly #reader: Wakeup;
  readonly #surveyor: Wakeup;

  constructor(owner: FeedOwner, from: FeedStart | undefined, reader: FeedReader) {
    const { clock } = owner.members;
    this.#owner = owner;
    this.#clock = clock;
    this.#openedAtMs = clock.monotonicMs();
    this.#scope = new Scope(clock);
    this.#reader = new Wakeup(this.#scope);
    this.#surveyor = new Wakeup(this.#scope);
    this.#opened = this.#watchFrom(from).then(() => {
      if (this.#keys === undefined) return;
      const start = from ?? this.#startAfter(this.#keys);
      this.#users = new UsersCheck(owner.users, start, reader, this);
      this.#surveys = new Surveys(owner, start.clusterId, reader, this.#users);
      for (const loop of [this.#keepBeating(start.clusterId), this.#keepSurveying(this.#surveys)])
        loop.catch((error: unknown) => this.#fail(error));
    });
  }

  async next(): Promise<FeedBatch> {
    await this.#opened;
    for (const untilMs = this.#clock.monotonicMs() + batchMsMax; ;) {
      const keys = this.#keys;
      if (keys === undefined || this.#isClosed) throw this.#failure;
      const users = this.#users!;
      const changes = await keys.take(users.revisionMax, untilMs).catch((error: unknown) => {
        this.close();
        throw error;
      });
      if (this.#isClosed) throw this.#failure;
      if (keys.isHeldAt(users.revisionMax) && users.awaitsCheck && this.#failure === undefined)
        users.check().catch((error: unknown) => this.#fail(error));
      const batch = this.#batchOf(keys, changes);
      if (batch.changes.length > 0 || batch.current !== undefined) return batch;
      this.#checkWatch(keys);
      this.checkOpen();
      const leftMs = untilMs - this.#clock.monotonicMs();
      if (leftMs <= 0) return batch;
      await this.#reader.sleep(keys.hasMore && !keys.isHeldAt(users.revisionMax) ? 0 : leftMs);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#fail(new SourceError("unreachable", "The feed of etcd's changes is closed"));
    this.#keys?.watch.close();
    this.#owner.closed(this);
  }

  /** Asks for a survey now, because etcd's fences or users have changed. */
  surveySoon(): void {
    this.#wantsSurvey = true;
    this.#surveyor.wake();
  }

  usersChecked(): void {
    this.#reader.wake();
  }

  checkOpen(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  async #watchFrom(from: FeedStart | undefined): Promise<void> {
    try {
      const feed = { mayFetch: this.#surveyed.promise, wake: () => this.#reader.wake() };
      const keys = await KeyChanges.open(this.#owner.streams, from, feed);
      if (this.#failure !== undefined) return keys.watch.close();
      this.#keys = keys;
      this.#isReplacing = this.#wasCurrent = false;
      this.#heard = { bytes: 0, atMs: this.#clock.monotonicMs() };
      this.#reader.wake();
    } catch (error) {
      this.#fail(error);
    }
  }

  async #keepBeating(clusterId: string): Promise<void> {
    for (; this.#failure === undefined; await this.#scope.sleep(beatMs)) {
      const had = this.#keys!.revision;
      const beat = await this.#owner.members.askCluster(clusterId, async (link) => ({
        atMs: this.#clock.monotonicMs(),
        revision: await newestRevision(link),
      }));
      // If etcd's revision has fallen, replace the watch: opening the next watch finds out why.
      if (beat.revision >= had) this.#beats.push(beat);
      else this.#keys!.watch.link.retire();
      this.#reader.wake();
    }
  }

  async #keepSurveying(surveys: Surveys): Promise<void> {
    while (this.#failure === undefined) {
      const beganMs = this.#clock.monotonicMs();
      this.#wantsSurvey = false;
      this.#survey = await surveys.take();
      this.#surveyed.resolve();
      this.#reader.wake();
      const nowMs = this.#clock.monotonicMs();
      const dueMs = nowMs + Math.max(surveyPauseMsMin, Math.min(4 * (nowMs - beganMs), surveyPauseMsMax));
      while (this.#failure === undefined) {
        const leftMs = this.#wantsSurvey ? 0 : dueMs - this.#clock.monotonicMs();
        if (leftMs <= 0 && this.#survey === undefined) break;
        await this.#surveyor.sleep(leftMs > 0 ? leftMs : surveyPauseMsMin);
      }
    }
  }

  #batchOf(keys: KeyChanges, changes: StateChange[]): FeedBatch {
    const { clusterId } = keys.watch.link;
    for (const change of changes)
      if (change.kind === "put" && change.record.lease !== undefined)
        this.#surveys!.leases.use(change.record.lease);
    if (keys.isWithinRevision) return { clusterId, changes, mark: keys.revision + 1, reachesMark: false };
    const { revision: mark } = keys;
    if (!keys.isProven || this.#isReplacing || !this.#users!.isChecked)
      return { clusterId, changes, mark, position: this.#positionOf(keys), reachesMark: false };
    const survey = this.#survey !== undefined && this.#survey.revision <= mark ? this.#survey : undefined;
    const all = changes.concat(survey?.changes ?? [], this.#users!.take());
    if (survey !== undefined) {
      [this.#lastSurvey, this.#survey] = [survey, undefined];
      this.#surveyor.wake();
    }
    const current = this.#momentAt(mark, survey);
    return { clusterId, changes: all, mark, position: this.#positionOf(keys), reachesMark: true, current };
  }

  /**
   * Returns the latest moment at which etcd had no more than `revision`. While etcd is fenced, only a survey gives such a
   * moment, because only a survey proves that the fence still holds.
   */
  #momentAt(revision: number, survey: Survey | undefined): SourceMoment | undefined {
    let atMs = survey?.atMs;
    while (this.#beats.length > 0 && this.#beats.first!.revision <= revision)
      atMs = Math.max(atMs ?? -Infinity, this.#beats.shift().atMs);
    if (atMs === undefined) return undefined;
    this.#heard.atMs = Math.max(this.#heard.atMs, atMs);
    this.#wasCurrent = true;
    this.#owner.watchWas("current");
    // Wait for the first survey, which may find a reason to halt, but not for long: with many leases a survey is slow.
    const isOverdue = atMs - this.#openedAtMs > surveyPauseMsMin;
    if (this.#lastSurvey === undefined && !isOverdue) return undefined;
    const {
      fences,
      spaceAlarms,
      compactRevision = 0,
      isComplete,
    }: EtcdState & Partial<Survey> = this.#lastSurvey ?? this.#keys!.state;
    if (fences.length === 0) return { atMs, role: "primary", fences, spaceAlarms, compactRevision };
    if (survey?.revision !== revision) return undefined;
    return { atMs, role: "fenced", fences: isComplete ? fences : [], spaceAlarms, compactRevision };
  }

  #positionOf({ state, digest }: KeyChanges): SourcePosition {
    const { index, term } = (this.#lastSurvey?.index ?? 0) > state.index ? this.#lastSurvey! : state;
    return { index, term, digest, usersStamp: this.#users?.stamp };
  }

  #checkWatch(keys: KeyChanges): void {
    const { watch } = keys;
    const nowMs = this.#clock.monotonicMs();
    if (keys.hasMore || watch.isPreparing || watch.receivedBytes > this.#heard.bytes)
      this.#heard = { bytes: watch.receivedBytes, atMs: nowMs };
    if (keys.hasMore || watch.isPreparing || this.#isReplacing || this.#failure !== undefined) return;
    const silentMs = nowMs - this.#heard.atMs;
    const isSilent = (this.#beats.length > 0 || !keys.isProven) && silentMs > this.#owner.patienceMs;
    const isSuspect =
      this.#wasCurrent && watch.link.isRetired && silentMs > (this.#beats.length > 0 ? suspectMsMax : -1);
    if (watch.failure === undefined && !isSilent && !isSuspect) return;
    if (isSilent) this.#owner.watchWas("silent");
    const text = `The watch of etcd at ${watch.link.name} is behind, and has brought nothing for ${Math.round(silentMs)} ms`;
    const failure = watch.failure ?? new SourceError("unreachable", text);
    const { isOverrun } = watch;
    if (!isOverrun) watch.link.retire();
    watch.close();
    if (!(this.#wasCurrent || isOverrun) || failure.trouble.kind !== "unreachable")
      return this.#fail(failure);
    this.#isReplacing = true;
    void this.#watchFrom(this.#startAfter(keys));
  }

  #startAfter(keys: KeyChanges): FeedStart {
    return {
      clusterId: keys.watch.link.clusterId,
      revision: keys.revision,
      position: this.#positionOf(keys),
    };
  }

  /** Ends the feed with an error. `next` still returns the changes that have already arrived. */
  #fail(error: unknown): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.#keys?.watch.stop();
    this.#surveyed.resolve();
    this.#scope.close();
  }
}
