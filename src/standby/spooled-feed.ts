import type { FeedStart } from "../api/calls/feed.ts";
import type { DiskFile } from "../env/disk/disk.ts";
import type { Env } from "../env/env.ts";
import { Scope } from "../env/tasks/scope.ts";
import { ByteWriter } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";
import type { StateChange } from "../wire/history/state-change.ts";
import { decodeMirrored, encodeMirrored } from "../wire/standby/mirrored-changes.ts";
import {
  type FeedBatch,
  type FeedReader,
  SourceError,
  type SourceFeed,
  type SourceSnapshot,
  type StandbySource,
} from "./source.ts";

const reopenAfterMs = 200;

/** A batch whose changes are stored in the spool file. */
interface Spooled extends Omit<FeedBatch, "changes"> {
  readonly offset: number;
  readonly length: number;
}

/**
 * Keeps the source's changes in a file while the seed's snapshot is fetched, so that the source cannot compact changes that
 * the standby still needs. This feed ends when its reader has caught up. The file need not outlast the process.
 */
export class SpooledFeed {
  /** Why the spool has stopped growing. */
  failure: SourceError | KvraftError | undefined;
  readonly #scope: Scope;
  readonly #env: Env;
  readonly #source: StandbySource;
  readonly #reader: FeedReader;
  readonly #path: string;
  readonly #file: DiskFile;
  readonly #batches: Spooled[] = [];
  #feed: SourceFeed;
  /** The position at which a new feed would resume, and the number of batches before that position. */
  #whole: { readonly from: FeedStart; readonly count: number } | undefined;
  /** The last revision that has begun in the spool. */
  #revision: number | undefined;
  #taken = 0;
  #seed: Pick<SourceSnapshot, "mark" | "revision"> = { mark: 0, revision: 0 };
  /** Whether the seed already has the revision that the reader is in. */
  #isSkipping = true;

  constructor(env: Env, source: StandbySource, reader: FeedReader, path: string) {
    this.#scope = new Scope(env.clock);
    this.#env = env;
    this.#source = source;
    this.#reader = reader;
    this.#path = path;
    this.#file = env.disk.open(path, "create");
    this.#feed = source.openFeed(undefined, reader);
  }

  /** Starts spooling, and resolves with the first batch. The seed's snapshot must not be older than this batch. */
  async begin(): Promise<FeedBatch> {
    const first = await this.#feed.next();
    this.#append(first);
    void this.#pump();
    return first;
  }

  /** Makes `next` return only the changes that follow this snapshot. */
  continueAfter({ mark, revision }: SourceSnapshot): void {
    this.#seed = { mark, revision };
    this.#revision ??= revision;
  }

  /** Resolves with the next spooled batch, or with undefined when the spool is used up. */
  async next(): Promise<FeedBatch | undefined> {
    while (!this.#scope.isClosed && this.#taken < this.#batches.length) {
      const { offset, length, ...batch } = this.#batches[this.#taken++]!;
      if (batch.mark < this.#seed.mark) continue;
      try {
        return this.#afterSeed(batch, decodeMirrored(this.#file.read(offset, length)));
      } catch (error) {
        if (!(error instanceof KvraftError)) throw error;
        return undefined;
      }
    }
    return undefined;
  }

  close(): void {
    if (this.#scope.isClosed) return;
    this.#scope.close();
    this.#feed.close();
    this.#file.close();
    try {
      this.#env.disk.remove(this.#path, "soon");
    } catch (error) {
      // The next start of the server removes the file.
      if (!(error instanceof KvraftError)) throw error;
    }
  }

  #afterSeed(batch: Omit<FeedBatch, "changes">, all: readonly StateChange[]): FeedBatch {
    const changes = all.filter((change) => {
      if (change.kind === "revision") this.#isSkipping = change.revision <= this.#seed.revision;
      return !this.#isSkipping || (change.kind !== "revision" && !("key" in change));
    });
    // A batch that is being skipped may end before the seed's revision, so its position must not be stored.
    const isEarly = this.#isSkipping && !batch.reachesMark;
    return { ...batch, changes, position: isEarly ? undefined : batch.position };
  }

  async #pump(): Promise<void> {
    while (!this.#scope.isClosed && this.failure === undefined)
      try {
        const batch = await this.#feed.next();
        if (!this.#scope.isClosed) this.#append(batch);
      } catch (error) {
        if (!(error instanceof SourceError || error instanceof KvraftError)) throw error;
        this.#feed.close();
        const mayPass = error instanceof SourceError && error.trouble.kind === "unreachable";
        if (mayPass) await this.#scope.sleep(reopenAfterMs);
        if (!mayPass || !this.#reopen()) this.failure = error;
      }
  }

  /**
   * Reopens the feed after a failure, and returns true if so. A feed that has sent no revision has no position to resume at.
   */
  #reopen(): boolean {
    if (this.#scope.isClosed || this.#whole === undefined || this.#taken > this.#whole.count) return false;
    this.#batches.length = this.#whole.count;
    this.#revision = this.#whole.from.revision;
    this.#feed = this.#source.openFeed(this.#whole.from, this.#reader);
    return true;
  }

  #append({ changes, ...batch }: FeedBatch): void {
    const writer = new ByteWriter();
    for (const change of changes) {
      encodeMirrored(writer, change);
      if (change.kind === "revision") this.#revision = change.revision;
    }
    const last = this.#batches.at(-1);
    const offset = last === undefined ? 0 : last.offset + last.length;
    if (writer.length > 0) this.#file.write(offset, writer.view());
    this.#batches.push({ ...batch, offset, length: writer.length });
    const [{ clusterId, position }, revision] = [batch, this.#revision];
    if (position !== undefined && revision !== undefined)
      this.#whole = { from: { clusterId, revision, position }, count: this.#batches.length };
  }
}
