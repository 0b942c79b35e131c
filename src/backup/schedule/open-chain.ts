import type { Clock } from "../../env/clock.ts";
import { shareMs, TimeShare } from "../../env/scheduler.ts";
import { sleep } from "../../env/tasks/waits.ts";
import type { ChangeFeed } from "../../kv/history/change-feed.ts";
import type { ChangeSteps } from "../../kv/history/history-view.ts";
import { ByteWriter } from "../../lib/codec.ts";
import type { ChangeSource, StateMark } from "../../replica/history/change-source.ts";
import { encodeStateChange } from "../../wire/history/change-codec.ts";
import type { BackupMemberCalls } from "./backup-member-calls.ts";
import type { ChainTip, IncrementEnd } from "./chain-writer.ts";

export interface ChainParts {
  readonly clock: Clock;
  readonly source: ChangeSource;
  readonly writer: BackupMemberCalls["writer"];
  /** An incremental backup ends with the revision that exceeds this size, before compression. Only tests set the size. */
  readonly incrementBytes?: number | undefined;
}

/** An incremental backup that waits in the spool. */
export interface Waiting {
  readonly id: number;
  /** The size before compression. */
  readonly bytes: number;
  readonly hasUsers: boolean;
  readonly end: IncrementEnd;
}

/** One read of the feed, up to the state that the member had when the read began. */
interface Pass {
  readonly steps: ChangeSteps;
  readonly mark: StateMark;
  readonly wallMs: number;
  readonly hasAllBeforeMs: number | undefined;
  /** The time of the last revision that was read. */
  lastMs: number;
}

const blockBytes = 256 * 1024;
const defaultIncrementBytes = 16 * 1024 * 1024;

/** A chain that this member writes. The class copies the feed into the spool in time slices, one block at a time. */
export class OpenChain {
  /** The chain's last file in the storage. Undefined while the full backup is still being made. */
  tip: ChainTip | undefined;
  readonly waiting: Waiting[] = [];
  /**
   * Maps a waiting incremental backup to a monotonic time: once that backup is stored, the chain has every write that was
   * acknowledged before the time. The key `undefined` is used if nothing waits.
   */
  readonly hasAllBeforeMs = new Map<Waiting | undefined, number>();
  readonly #parts: ChainParts;
  readonly #newId: () => number;
  readonly #block = new ByteWriter();
  /** The chain's change feed. Undefined after `close`. */
  #feed: ChangeFeed | undefined;
  /** The incremental backup that is being read, and how many of its bytes the spool has. */
  #next: { readonly id: number; bytes: number; hasUsers: boolean };
  /** Set while a read is in progress, also while the read waits for space in the spool. */
  #pass: Pass | undefined;
  #turn: Promise<unknown> = Promise.resolve();

  /** The position of `feed` must be set before the first read. */
  constructor(feed: ChangeFeed | undefined, parts: ChainParts, newId: () => number) {
    this.#feed = feed;
    this.#parts = parts;
    this.#newId = newId;
    this.#next = { id: newId(), bytes: 0, hasUsers: false };
  }

  get isOpen(): boolean {
    return this.#feed !== undefined;
  }

  /**
   * Spools all changes that the member has applied, and resolves with false if the spool became full first. `hasAllBeforeMs`
   * is a time before the member's last linearizable read. Rejects with COMPACTED if the history has a gap; after that, only
   * `close` may be called.
   */
  read(hasAllBeforeMs: number | undefined): Promise<boolean> {
    const done = this.#turn.then(() => this.#read(hasAllBeforeMs));
    this.#turn = done.catch(() => {});
    return done;
  }

  /**
   * Returns as many of the first waiting incremental backups as fit into one file, so a slow storage gets larger files. A
   * change of users ends a file, because such a change has no time other than the time of its file.
   */
  get nextFile(): Waiting[] {
    const { incrementBytes = defaultIncrementBytes } = this.#parts;
    let bytes = 0;
    const count = this.waiting.findIndex((each, at) => {
      bytes += each.bytes;
      return at > 0 && (bytes > incrementBytes || this.waiting[at - 1]!.hasUsers);
    });
    return this.waiting.slice(0, count === -1 ? undefined : count);
  }

  /** Stops reading changes. The changes in the spool can still be stored. */
  close(): void {
    this.#feed?.close();
    this.#feed = undefined;
    if (this.#pass !== undefined) this.#parts.writer.discard([this.#next.id]).catch(() => {});
    this.#pass = undefined;
  }

  /** Stops reading changes, and discards the changes in the spool. */
  abandon(): void {
    this.close();
    this.hasAllBeforeMs.clear();
    const ids = this.waiting.splice(0).map(({ id }) => id);
    if (ids.length > 0) this.#parts.writer.discard(ids).catch(() => {});
  }

  async #read(hasAllBeforeMs: number | undefined): Promise<boolean> {
    const { clock, source } = this.#parts;
    if (this.#pass !== undefined && !((await this.#hasRoom()) && (await this.#continuePass()))) return false;
    if (!(await this.#hasRoom())) return false;
    while (!source.isReadable) await sleep(clock, 1);
    if (this.#feed === undefined) return true;
    this.#pass = {
      steps: this.#feed.read(),
      mark: source.mark,
      wallMs: clock.wallMs(),
      hasAllBeforeMs,
      lastMs: 0,
    };
    return this.#continuePass();
  }

  async #continuePass(): Promise<boolean> {
    const { clock, incrementBytes = defaultIncrementBytes } = this.#parts;
    const share = new TimeShare(clock, shareMs.savedChanges);
    for (const pass = this.#pass; pass !== undefined && pass === this.#pass;) {
      const { done, value: change } = pass.steps.next();
      if (done) return this.#endPass(pass);
      const isFull = change?.kind === "revision" && this.#next.bytes + this.#block.length >= incrementBytes;
      if (isFull) await this.#finishIncrement(pass, pass.lastMs);
      if (change?.kind === "revision") pass.lastMs = change.wallMs;
      if (change?.kind === "users") this.#next.hasUsers = true;
      if (change !== undefined) encodeStateChange(this.#block, change);
      const hasBlock = this.#block.length >= blockBytes;
      if (hasBlock) await this.#sendBlock();
      // One revision may be larger than the memory, so the read also pauses within a revision.
      if ((isFull || hasBlock) && !(await this.#hasRoom())) return false;
      if (change === undefined) await sleep(clock, 1);
      else if (!hasBlock && share.hasTime()) continue;
      else if (!hasBlock) await new Promise<void>((resume) => clock.soon(resume));
      share.reset();
    }
    return true;
  }

  async #endPass(pass: Pass): Promise<true> {
    if (this.#next.bytes + this.#block.length > 0)
      await this.#finishIncrement(pass, Math.max(pass.lastMs, pass.wallMs));
    if (pass !== this.#pass) return true;
    if (pass.hasAllBeforeMs !== undefined) this.hasAllBeforeMs.set(this.waiting.at(-1), pass.hasAllBeforeMs);
    this.#pass = undefined;
    return true;
  }

  /**
   * Whether this chain may spool more. Each chain may always spool one incremental backup, so a stuck chain blocks no other.
   */
  async #hasRoom(): Promise<boolean> {
    return this.waiting.length === 0 || this.#parts.writer.hasRoom();
  }

  async #sendBlock(): Promise<void> {
    const block = this.#block.copy();
    this.#block.clear();
    this.#next.bytes += block.length;
    await this.#parts.writer.addBlock(this.#next.id, block);
  }

  async #finishIncrement(pass: Pass, timeMs: number): Promise<void> {
    const { revision, stamp } = this.#feed!.position;
    if (this.#block.length > 0) await this.#sendBlock();
    if (pass !== this.#pass) return;
    this.waiting.push({ ...this.#next, end: { ...pass.mark, revision, stamp: stamp!, timeMs } });
    this.#next = { id: this.#newId(), bytes: 0, hasUsers: false };
  }
}
