import type { BackupStorage } from "../../env/storage/storage.ts";
import type { FeedPosition } from "../../kv/history/change-feed.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { type BackupName, type ClusterName, lastBackupOf } from "../backup-name.ts";
import { chainsOf } from "../chain/chains.ts";
import { encodeIncrement, type IncrementHead, packBlock } from "../chain/increment.ts";
import { chainPrefix, formatIncrementName, shortChecksum } from "../chain/increment-name.ts";
import { decodeListed } from "../chain/read-chain.ts";

/** The last file of a chain. Its `number` is 0 if that is the full backup. */
export interface ChainTip extends FeedPosition {
  readonly full: BackupName;
  /** The checksums of the full backup, and of this file. */
  readonly chain: string;
  readonly checksum: string;
  readonly number: number;
}

/** The calls of a ChainWriter, which also cross from the server to its helper process. One runs at a time. */
export type ChainCalls = Pick<ChainWriter, keyof ChainWriter>;

/** The part of the continuous backup that compresses, and touches the storage. It blocks: see `job-process.ts`. */
export class ChainWriter {
  readonly #storage: BackupStorage;
  readonly #checkRoom: (bytes: number) => void;
  readonly #blocks: Bytes[] = [];

  /** `checkRoom` throws if a file of that size must not be written. */
  constructor(storage: BackupStorage, checkRoom: (bytes: number) => void) {
    this.#storage = storage;
    this.#checkRoom = checkRoom;
  }

  /** Returns the last increment of the cluster's newest chain, unless it is damaged or lies behind a gap. */
  async findTip(cluster: ClusterName, nowMs: number): Promise<ChainTip | undefined> {
    const chains = chainsOf(await this.#storage.list()).filter(({ path }) => path.length > 0);
    const newest = lastBackupOf(
      chains.map(({ name }) => name),
      cluster,
      nowMs,
    );
    const found = chains.find(({ name }) => name === newest?.name);
    if (found === undefined || found.stranded !== undefined) return undefined;
    const last = found.path.at(-1)!;
    try {
      const { chain, checksum, number, revision, stamp } = decodeListed(
        last,
        await this.#storage.read(last.name),
      );
      return { full: found.full, chain, checksum, number, revision, stamp };
    } catch (error) {
      if (error instanceof DecodeError) return undefined;
      throw error;
    }
  }

  /** Whether the storage still has a chain up to this increment, or further. */
  async isWhole({ full, revision }: ChainTip): Promise<boolean> {
    const [chain] = chainsOf(await this.#storage.list(chainPrefix(full)));
    return chain !== undefined && chain.stranded === undefined && chain.reach.revision >= revision;
  }

  /** Takes encoded changes as the block with this place in the next increment, and forgets later blocks. */
  async addBlock(place: number, changes: Bytes): Promise<void> {
    this.#blocks.splice(place, Infinity, packBlock(changes));
  }

  /** Stores the blocks as the increment after `tip`, and returns the new tip. */
  async append(
    tip: ChainTip,
    end: Omit<IncrementHead, "chain" | "previous" | "number" | "after">,
  ): Promise<ChainTip> {
    const { full, chain, checksum: previous } = tip;
    const head = { ...end, chain, previous, number: tip.number + 1, after: tip.revision };
    const { bytes, checksum } = encodeIncrement(head, this.#blocks.splice(0));
    const links = { previous: shortChecksum(previous), checksum: shortChecksum(checksum) };
    this.#checkRoom(bytes.length);
    await this.#storage.write(formatIncrementName({ ...head, full, ...links }), bytes);
    return { full, chain, checksum, number: head.number, revision: end.revision, stamp: end.stamp };
  }
}
