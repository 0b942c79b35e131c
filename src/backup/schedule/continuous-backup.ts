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
  /** Asks for a read soon, to release the history that a feed holds back. */
  readonly wake: () => void;
  /** Reports that the backup storage has every write that was acknowledged before the monotonic time `atMs`. */
  readonly saved: (revision: number, atMs: number) => void;
  /** Reports that the chain of this full backup cannot continue. */
  readonly ended: (chain: BackupName, problem: string) => void;
}

/** A new chain whose full backup is still being made. */
export interface NextChain {
  /** Sets the revision of the full backup. The changes after that revision wait in the spool. */
  begin(revision: number): void;
  /** Makes the new chain current once its full backup is stored. Resolves with the previous chain, which may still grow. */
  stored(tip: ChainTip): Promise<Pick<OpenChain, "tip"> | undefined>;
  /** Gives up the new chain. Does nothing after `stored`. */
  abandon(): void;
}

/**
 * Writes the chains of one backup member. The old chain continues until the new chain's full backup is stored, so the two
 * chains overlap. Changes go through the spool, so reading them does not wait for the storage.
 */
export class ContinuousBackup {
  readonly #parts: ContinuousBackupParts;
  /** The chains whose full backup is stored, oldest first. All but the current chain only have spooled changes to store. */
  #chains: OpenChain[] = [];
  #present: OpenChain | undefined;
  #next: { readonly chain: OpenChain; hasBegun: boolean } | undefined;
  #idCount = 0;
  /** Whether the last read stopped because the spool was full. */
  #isBehind = false;
  /** Whether the last attempt to store a file has not succeeded. */
  #hasFailed = false;
  /** The last attempt to store a file, and the full backup of the file's chain. */
  #appending: { readonly name: string; readonly done: Promise<ChainTip> } | undefined;

  constructor(parts: ContinuousBackupParts) {
    this.#parts = parts;
  }

  /** The last file of the current chain. Undefined if there is no chain. */
  get tip(): ChainTip | undefined {
    return this.#present?.tip;
  }

  /** Whether a current chain exists and, with continuous backups, still takes new changes. */
  get hasChain(): boolean {
    return this.#present !== undefined && (this.#present.isOpen || !this.#parts.isContinuous);
  }

  get hasWaiting(): boolean {
    return this.#isBehind || this.#chains.some(({ waiting }) => waiting.length > 0);
  }

  /**
   * Opens a change feed if backups are continuous. From this call on, the feed keeps the history that compactions discard.
   */
  openFeed(): ChangeFeed | undefined {
    const { isContinuous, source, wake } = this.#parts;
    return isContinuous ? source.openFeed(wake) : undefined;
  }

  continueAfter(tip: ChainTip, feed: ChangeFeed | undefined): void {
    if (feed !== undefined) feed.position = tip;
    this.#makePresent(this.#newChain(feed), tip);
  }

  /** Prepares the chain of a new full backup. Call this method before the backup's snapshot is taken. */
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

  /** Moves the changes that this member has applied into the spool. See `OpenChain.read`. */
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

  /** Stores the spooled changes as incremental backups, oldest first. Calls must not overlap. */
  async store(): Promise<void> {
    const { writer, seal, wake } = this.#parts;
    for (let chain = this.#firstWaiting(); chain !== undefined; chain = this.#firstWaiting()) {
      // During a long failure, another backup member may have removed the chain. Files added to it would be useless.
      if (this.#hasFailed && !(await writer.hasBackup(chain.tip!.full))) {
        this.drop(formatBackupName(chain.tip!.full));
        continue;
      }
      const joined = chain.nextFile;
      if (joined.length === 0) continue;
      this.#hasFailed = true;
      const ids = joined.map(({ id }) => id);
      const done = writer.append(ids, chain.tip!, joined.at(-1)!.end, seal());
      this.#appending = { name: formatBackupName(chain.tip!.full), done };
      chain.tip = await done;
      this.#hasFailed = false;
      chain.waiting.splice(0, joined.length);
      for (const each of joined) this.#report(chain, each);
    }
    if (this.#isBehind) wake();
  }

  /** Gives up the chain of the full backup `name`, because the chain is corrupt or is being removed. */
  drop(name: string): void {
    const chain = this.#chains.find(({ tip }) => formatBackupName(tip!.full) === name);
    chain?.abandon();
    this.#chains = this.#chains.filter((each) => each !== chain);
    if (chain === this.#present) this.#present = undefined;
  }

  /** Resolves when no file of the chain of `name` is being stored. After `drop`, the chain then gets no further file. */
  async settled(name: string): Promise<void> {
    if (this.#appending?.name === name) await this.#appending.done.catch(() => {});
  }

  /** Stops reading changes. The changes in the spool can still be stored. */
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
