import { noteGarbage } from "../../env/collector.ts";
import type { BlockSpool } from "../../env/storage/block-spool.ts";
import type { BackupStorage, StoredFile } from "../../env/storage/storage.ts";
import type { FeedPosition } from "../../kv/history/change-feed.ts";
import { assert } from "../../lib/assert.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { type BackupName, formatBackupName } from "../backup-name.ts";
import { encodeIncrement, type IncrementHead, packBlock } from "../chain/increment.ts";
import { formatIncrementName, shortChecksum } from "../chain/increment-name.ts";
import { isGone } from "../file-heads.ts";
import type { Writer } from "../writer.ts";

/** The last file of a chain. `number` is 0 if the last file is the full backup. */
export interface ChainTip extends FeedPosition {
  readonly full: BackupName;
  readonly name: string;
  /** The checksums of the full backup, and of this file. */
  readonly chain: string;
  readonly checksum: string;
  readonly number: number;
  /** The stored size of the chain up to here. */
  readonly bytes: number;
  /** `Writer.number` of the full backup, or 0. */
  readonly writerNumber: number;
}

/** The fields of an incremental backup's header that describe its last change. Its position in a chain gives the rest. */
export type IncrementEnd = Omit<
  IncrementHead,
  "chain" | "previous" | "number" | "after" | "writer" | "bytesBefore"
>;

/** The writer id to record in a new backup file, and the public key that encrypts the file. */
export interface Seal {
  readonly writer: Writer | undefined;
  readonly publicKey: string | undefined;
}

export interface WriterParts {
  readonly storage: (publicKey?: string) => Promise<BackupStorage>;
  readonly spool: BlockSpool;
  readonly wrote: (full: BackupName, file: StoredFile) => Promise<void>;
  /** Rejects if there is too little free space for a file of this size. */
  readonly checkRoom: (bytes: number) => Promise<void>;
}

/**
 * Compresses changes, keeps them in the spool, and stores them as incremental backups. The writer runs in the backup
 * member's helper process. Until an incremental backup gets its position in a chain, it has an `id` that the server chooses.
 */
export class ChainWriter {
  readonly #parts: WriterParts;
  /** The spooled changes that `append` is reading. If they are discarded meanwhile, they go when it ends. */
  readonly #reading = new Map<number, "kept" | "discarded">();

  constructor(parts: WriterParts) {
    this.#parts = parts;
  }

  async hasRoom(): Promise<boolean> {
    return this.#parts.spool.hasRoom;
  }

  async hasBackup(full: BackupName): Promise<boolean> {
    return !(await isGone(await this.#parts.storage(), formatBackupName(full)));
  }

  /** Adds encoded changes to the spool, as the next block of the incremental backup `id`. */
  addBlock(id: number, changes: Bytes): Promise<void> {
    noteGarbage(3 * changes.length);
    return this.#parts.spool.add(id, packBlock(changes));
  }

  async discard(ids: readonly number[]): Promise<void> {
    for (const id of ids)
      if (this.#reading.has(id)) this.#reading.set(id, "discarded");
      else this.#parts.spool.remove(id);
  }

  /** Stores the spooled changes `ids` as one file after `tip`, and returns the new tip. On failure, the spool keeps them. */
  async append(
    ids: readonly number[],
    tip: ChainTip,
    end: IncrementEnd,
    { writer, publicKey }: Seal,
  ): Promise<ChainTip> {
    const { storage, spool, wrote, checkRoom } = this.#parts;
    const { full, chain, checksum: previous } = tip;
    assert(ids.length > 0 && end.revision >= tip.revision, "an increment continues its chain");
    const head = {
      ...end,
      chain,
      previous,
      number: tip.number + 1,
      after: tip.revision,
      writer,
      bytesBefore: tip.bytes,
    };
    const { checksum, ...content } = encodeIncrement(head, () => spool.read(ids));
    const name = formatIncrementName({
      ...head,
      full,
      previous: shortChecksum(previous),
      checksum: shortChecksum(checksum),
    });
    const bytes = await this.#whileReading(ids, async () => {
      await checkRoom(content.length);
      return (await storage(publicKey)).write(name, content);
    });
    await this.discard(ids);
    await wrote(full, { name, bytes });
    return {
      ...tip,
      name,
      checksum,
      number: head.number,
      revision: end.revision,
      stamp: end.stamp,
      bytes: tip.bytes + bytes,
    };
  }

  async #whileReading(ids: readonly number[], write: () => Promise<number>): Promise<number> {
    for (const id of ids) this.#reading.set(id, "kept");
    try {
      return await write();
    } finally {
      for (const id of ids) {
        if (this.#reading.get(id) === "discarded") this.#parts.spool.remove(id);
        this.#reading.delete(id);
      }
    }
  }
}
