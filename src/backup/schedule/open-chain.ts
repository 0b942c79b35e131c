import type { Clock } from "../../env/clock.ts";
import { shareMs, TimeShare } from "../../env/scheduler.ts";
import type { ChangeFeed } from "../../kv/history/change-feed.ts";
import { ByteWriter } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
import type { ChangeSource, StateMark } from "../../replica/history/change-source.ts";
import { encodeStateChange } from "../chain/change-codec.ts";
import type { ChainCalls, ChainTip } from "./chain-writer.ts";

export interface ChainParts {
  readonly clock: Clock;
  readonly source: ChangeSource;
  readonly writer: ChainCalls;
  /** An increment ends with the revision that passes this size, before compression. Only tests set it. */
  readonly incrementBytes?: number | undefined;
}

const blockBytes = 256 * 1024;
const defaultIncrementBytes = 16 * 1024 * 1024;
/** After so many increments, the storage is asked whether it still has the chain. Others may remove files. */
const checkedEvery = 12;

/** A chain that this member continues. It reads the feed in slices, and holds one block at a time. */
export class OpenChain {
  tip: ChainTip;
  readonly #feed: ChangeFeed;
  readonly #parts: ChainParts;
  readonly #block = new ByteWriter();
  /** What the writer has of the next increment. */
  #sent = { blocks: 0, bytes: 0 };

  constructor(tip: ChainTip, feed: ChangeFeed, parts: ChainParts) {
    this.tip = tip;
    this.#feed = feed;
    this.#parts = parts;
    feed.position = tip;
  }

  /**
   * Saves all that the member has applied. Rejects with COMPACTED if no member could continue the chain from here. After any
   * failure, only `close` may be called.
   */
  async save(): Promise<void> {
    const { clock, source, incrementBytes = defaultIncrementBytes } = this.#parts;
    const pause = () => new Promise<void>((resume) => clock.after(1, resume));
    while (!source.isReadable) await pause();
    const [{ mark }, nowMs] = [source, clock.wallMs()];
    const share = new TimeShare(clock, shareMs.savedChanges);
    let lastMs = 0;
    for (const change of this.#feed.read()) {
      if (change?.kind === "revision") {
        if (this.#unsavedBytes >= incrementBytes) await this.#append(mark, lastMs);
        lastMs = change.wallMs;
      }
      if (change !== undefined) encodeStateChange(this.#block, change);
      if (change === undefined) await pause();
      else if (this.#block.length >= blockBytes) await this.#sendBlock();
      else if (share.hasTime()) continue;
      else await new Promise<void>((resume) => clock.soon(resume));
      share.reset();
    }
    if (this.#unsavedBytes > 0) await this.#append(mark, Math.max(lastMs, nowMs));
  }

  close(): void {
    this.#feed.close();
  }

  get #unsavedBytes(): number {
    return this.#sent.bytes + this.#block.length;
  }

  async #sendBlock(): Promise<void> {
    this.#sent.bytes += this.#block.length;
    await this.#parts.writer.addBlock(this.#sent.blocks++, this.#block.copy());
    this.#block.clear();
  }

  async #append(mark: StateMark, timeMs: number): Promise<void> {
    const [{ writer }, { revision, stamp }] = [this.#parts, this.#feed.position];
    if (this.#block.length > 0) await this.#sendBlock();
    this.tip = await writer.append(this.tip, { ...mark, revision, stamp: stamp!, timeMs });
    this.#sent = { blocks: 0, bytes: 0 };
    if (this.tip.number % checkedEvery === 0 && !(await writer.isWhole(this.tip)))
      throw new KvraftError("COMPACTED", "some of its files were removed");
  }
}
