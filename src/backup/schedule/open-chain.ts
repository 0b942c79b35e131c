import type { Clock } from "../../env/clock.ts";
import { shareMs, TimeShare } from "../../env/scheduler.ts";
import { sleep } from "../../env/tasks/waits.ts";
import { encodeStateChange } from "../../kv/history/change-codec.ts";
import type { ChangeFeed } from "../../kv/history/change-feed.ts";
import type { ChangeSteps } from "../../kv/history/history-view.ts";
import { ByteWriter } from "../../lib/codec.ts";
import type { ChangeSource, StateMark } from "../../replica/history/change-source.ts";
import type { BackupMemberCalls } from "./backup-member-calls.ts";
import type { ChainTip, IncrementEnd } from "./chain-writer.ts";

export interface ChainParts {
  readonly clock: Clock;
  readonly source: ChangeSource;
  readonly writer: BackupMemberCalls["writer"];
  /** An increment ends with the revision that passes this size, before compression. Only tests set it. */
  readonly incrementBytes?: number | undefined;
}

/** An increment in the spool. */
export interface Waiting {
  readonly id: number;
  /** Before compression. */
  readonly bytes: number;
  readonly hasUsers: boolean;
  readonly end: IncrementEnd;
}

/** One read of the feed, up to the state at its beginning. */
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

/** A chain that this member writes. It moves the feed into the spool, in slices, and holds one block at a time. */
export class OpenChain {
  /** The last file in the storage. Undefined while the full backup is on its way. */
  tip: ChainTip | undefined;
  readonly waiting: Waiting[] = [];
  /**
   * For a waiting increment, or for `undefined` if none waits: once that is stored, the chain has every write that was
   * acknowledged before this monotonic time.
   */
  readonly hasAllBeforeMs = new Map<Waiting | undefined, number>();
  readonly #parts: ChainParts;
  readonly #newId: () => number;
  readonly #block = new ByteWriter();
  /** Undefined after `close`. */
  #feed: ChangeFeed | undefined;
  /** The increment that is being read, and the bytes that the spool has of it. */
  #next: { readonly id: number; bytes: number; hasUsers: boolean };
  /** Present while a read lasts, also while it waits for room. */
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
   * Spools all that the member has applied, and resolves with false if the spool had no room for all. `hasAllBeforeMs` is
   * a time before the member's last linearizable read. Rejects with COMPACTED at a gap; then only `close` may be called.
   */
  read(hasAllBeforeMs: number | undefined): Promise<boolean> {
    const done = this.#turn.then(() => this.#read(hasAllBeforeMs));
    this.#turn = done.catch(() => {});
    return done;
  }

  /**
   * Returns the first waiting increments, as many as go into one file. So a storage that is slower than the rounds gets
   * larger files. A file ends with a change of users, whose only time is that of its file.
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

  /** Ends the reading. What waits can still be stored. */
  close(): void {
    this.#feed?.close();
    this.#feed = undefined;
    if (this.#pass !== undefined) this.#parts.writer.discard([this.#next.id]).catch(() => {});
    this.#pass = undefined;
  }

  /** Ends the reading, and drops what waits. */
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
    for (const pass = this.#pass; pass !== undefined && pass === this.#pass; ) {
      const { done, value: change } = pass.steps.next();
      if (done) return this.#endPass(pass);
      const isFull = change?.kind === "revision" && this.#next.bytes + this.#block.length >= incrementBytes;
      if (isFull) await this.#finishIncrement(pass, pass.lastMs);
      if (change?.kind === "revision") pass.lastMs = change.wallMs;
      if (change?.kind === "users") this.#next.hasUsers = true;
      if (change !== undefined) encodeStateChange(this.#block, change);
      if (isFull && !(await this.#hasRoom())) return false;
      if (change === undefined) await sleep(clock, 1);
      else if (this.#block.length >= blockBytes) await this.#sendBlock();
      else if (share.hasTime()) continue;
      else await new Promise<void>((resume) => clock.soon(resume));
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

  /** One increment may always wait, so that a chain whose files cannot be stored yet holds up no other. */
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
