import type { ChangeFeed } from "../../kv/history/change-feed.ts";
import { assert } from "../../lib/assert.ts";
import { KvraftError } from "../../lib/error.ts";
import { type BackupName, formatBackupName } from "../backup-name.ts";
import type { ChainTip, Seal } from "./chain-writer.ts";
import { type ChainParts, OpenChain, type Waiting } from "./open-chain.ts";

export interface ContinuousBackupParts extends ChainParts {
  /** False if only full backups are made. A chain then has no feed. */
  readonly isContinuous: boolean;
  readonly seal: () => Seal;
  /** Asks for a read soon, to free what a feed holds. */
  readonly wake: () => void;
  /** The storage has every write that was acknowledged before the monotonic time `atMs`. */
  readonly saved: (revision: number, atMs: number) => void;
  /** The chain of this full backup cannot go on. */
  readonly ended: (chain: BackupName, problem: string) => void;
}

/** The chain whose full backup is on its way. */
export interface NextChain {
  /** The backup has this revision. The changes after it wait in the spool. */
  begin(revision: number): void;
  /** The backup is in the storage, and its chain takes over. Resolves with the chain before, which may still grow. */
  stored(tip: ChainTip): Promise<Pick<OpenChain, "tip"> | undefined>;
  /** Does nothing after `stored`. */
  abandon(): void;
}

/**
 * The chains of one backup member. The old chain goes on until the new one has its full backup in the storage, so the two
 * overlap. Reading does not wait for storing: the spool lies between them.
 */
export class ContinuousBackup {
  readonly #parts: ContinuousBackupParts;
  /** Those whose full backup is stored, the oldest first. All but the present one only have increments left to store. */
  #chains: OpenChain[] = [];
  #present: OpenChain | undefined;
  #next: { readonly chain: OpenChain; hasBegun: boolean } | undefined;
  #idCount = 0;
  /** Whether the last read has stopped for lack of room. */
  #isBehind = false;
  /** Whether the last file that was begun is not stored. */
  #hasFailed = false;

  constructor(parts: ContinuousBackupParts) {
    this.#parts = parts;
  }

  /** The end of the present chain. Undefined if there is none. */
  get tip(): ChainTip | undefined {
    return this.#present?.tip;
  }

  /** Whether there is a chain, and it takes the changes that are to be saved. */
  get hasChain(): boolean {
    return this.#present !== undefined && (this.#present.isOpen || !this.#parts.isContinuous);
  }

  get hasWaiting(): boolean {
    return this.#isBehind || this.#chains.some(({ waiting }) => waiting.length > 0);
  }

  /** From this call on, the feed holds what compactions discard. */
  openFeed(): ChangeFeed | undefined {
    const { isContinuous, source, wake } = this.#parts;
    return isContinuous ? source.openFeed(wake) : undefined;
  }

  continueAfter(tip: ChainTip, feed: ChangeFeed | undefined): void {
    if (feed !== undefined) feed.position = tip;
    this.#makePresent(this.#newChain(feed), tip);
  }

  /** Call it before the snapshot is taken. */
  prepareNext(): NextChain {
    assert(this.#next === undefined, "one full backup is made at a time");
    const feed = this.openFeed();
    const next = { chain: this.#newChain(feed), hasBegun: false };
    this.#next = next;
    return {
      begin(revision) {
        if (feed !== undefined) feed.position = { revision };
        next.hasBegun = true;
      },
      stored: async (tip) => {
        await this.read(undefined);
        if (this.#next !== next) return undefined;
        const previous = this.#present;
        this.#next = undefined;
        this.#makePresent(next.chain, tip);
        if (feed !== undefined && !next.chain.isOpen)
          this.#parts.ended(tip.full, "the history was compacted while the spool was full");
        return previous;
      },
      abandon: () => {
        if (this.#next !== next) return;
        this.#next = undefined;
        next.chain.abandon();
      },
    };
  }

  /** Spools what the member has applied. See `OpenChain.read`. */
  async read(hasAllBeforeMs: number | undefined): Promise<void> {
    const open = [this.#present, this.#next?.hasBegun ? this.#next.chain : undefined];
    this.#isBehind = false;
    for (const chain of open) {
      if (!chain?.isOpen) continue;
      try {
        if (!(await chain.read(hasAllBeforeMs)) && chain === this.#present) this.#isBehind = true;
        this.#report(chain, undefined);
      } catch (error) {
        if (!(error instanceof KvraftError) || error.code !== "COMPACTED") throw error;
        chain.close();
        if (chain.tip !== undefined) this.#parts.ended(chain.tip.full, error.message);
      }
    }
  }

  /** Stores the increments that wait, the oldest first. One call runs at a time. */
  async store(): Promise<void> {
    const { writer, seal, wake } = this.#parts;
    for (let chain = this.#firstWaiting(); chain !== undefined; chain = this.#firstWaiting()) {
      // During a long failure, another backup member may have removed the chain. Its increments would then count as saved.
      if (this.#hasFailed && !(await writer.hasBackup(chain.tip!.full))) {
        this.drop(formatBackupName(chain.tip!.full));
        continue;
      }
      const joined = chain.nextFile;
      if (joined.length === 0) continue;
      this.#hasFailed = true;
      const ids = joined.map(({ id }) => id);
      chain.tip = await writer.append(ids, chain.tip!, joined.at(-1)!.end, seal());
      this.#hasFailed = false;
      chain.waiting.splice(0, joined.length);
      for (const each of joined) this.#report(chain, each);
    }
    if (this.#isBehind) wake();
  }

  /** Gives up a chain that is damaged, or is removed. */
  drop(name: string): void {
    const chain = this.#chains.find(({ tip }) => formatBackupName(tip!.full) === name);
    chain?.abandon();
    this.#chains = this.#chains.filter((each) => each !== chain);
    if (chain === this.#present) this.#present = undefined;
  }

  /** Ends all reading. What waits can still be stored. */
  close(): void {
    this.#present?.close();
    this.#next?.chain.abandon();
    this.#next = undefined;
    this.#isBehind = false;
  }

  #firstWaiting(): OpenChain | undefined {
    this.#chains = this.#chains.filter((chain) => chain === this.#present || chain.waiting.length > 0);
    return this.#chains.find(({ waiting }) => waiting.length > 0);
  }

  #newChain(feed: ChangeFeed | undefined): OpenChain {
    return new OpenChain(feed, this.#parts, () => ++this.#idCount);
  }

  #makePresent(chain: OpenChain, tip: ChainTip): void {
    this.#present?.close();
    chain.tip = tip;
    this.#present = chain;
    this.#chains.push(chain);
    this.#firstWaiting();
  }

  #report({ tip, hasAllBeforeMs }: OpenChain, stored: Waiting | undefined): void {
    assert(stored === undefined || stored.end.revision <= tip!.revision, "saved means in the storage");
    const atMs = hasAllBeforeMs.get(stored);
    hasAllBeforeMs.delete(stored);
    if (atMs !== undefined && tip !== undefined) this.#parts.saved(tip.revision, atMs);
  }
}
