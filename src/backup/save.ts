import { decodeRows } from "../leveldb/install/row-chunk.ts";
import type { Bytes } from "../lib/bytes.ts";
import { DecodeError } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";
import type { ExaminationProgress } from "../lib/examination.ts";
import type { Backup } from "./backup.ts";
import { BackupWriter } from "./backup-writer.ts";
import { type StateRow, stateRowOf } from "./state-row.ts";
import type { Writer } from "./writer.ts";

/** A node's state, streamed from a server as chunks of rows. The client library's `SnapshotStream` implements it. */
export interface SnapshotSource extends AsyncIterable<Bytes> {
  readonly clusterId: string;
  readonly index: number;
  readonly term: number;
  /** Estimated total size of the chunks, for progress reports. */
  readonly bytes: number;
  /** The number of rows in all chunks. It is known after the last chunk. */
  readonly rowCount: number | undefined;
}

/** The state of a stopped node, after its log was replayed. */
export interface StoppedState extends Omit<SnapshotSource, "rowCount" | typeof Symbol.asyncIterator> {
  rows(): Iterable<StateRow>;
}

export interface SaveOptions {
  /** The creation time to record in the backup, for example 2026-11-25T08:00:00.000Z. */
  readonly createdAt: string;
  /** The version of this program. */
  readonly version: string;
  /** Identifies the backup member that writes the file. Only an automatic backup has a writer. */
  readonly writer?: Writer | undefined;
  /** If true, the result has `lastEvents`, which take as much memory as the names of a large deletion. */
  readonly keepsLastEvents?: boolean;
  readonly progress: (progress: ExaminationProgress) => void;
}

/**
 * Creates a backup file at `path`, calls `open` to request a server's state, and streams that state into the file. If
 * anything fails, removes the file and rethrows.
 */
export async function saveSnapshot(
  path: string,
  open: () => Promise<SnapshotSource>,
  options: SaveOptions,
): Promise<Backup> {
  const { createdAt, version, progress } = options;
  const writer = new BackupWriter(path, options.keepsLastEvents);
  try {
    const source = await open();
    let [done, rowCount] = [0, 0];
    for await (const chunk of source) {
      for (const row of decodeRows(chunk)) {
        writer.add(stateRowOf(row));
        rowCount++;
      }
      done += chunk.length;
      progress({ done: Math.min(done, source.bytes), total: source.bytes });
    }
    if (rowCount !== source.rowCount)
      throw damaged(`${rowCount} rows have come, and it has ${source.rowCount ?? "an unknown number"}`);
    const { clusterId, index, term } = source;
    return writer.finish({ clusterId, index, term, createdAt, version }, options.writer);
  } catch (error) {
    throw error instanceof DecodeError ? damaged(error.message) : error;
  } finally {
    writer.abandon();
  }
}

/** Writes a backup from the data directory of a stopped node. */
export async function saveStopped(path: string, node: StoppedState, options: SaveOptions): Promise<Backup> {
  const { createdAt, version, progress } = options;
  const writer = new BackupWriter(path, options.keepsLastEvents);
  try {
    let done = 0;
    // This estimate visits each table.
    const total = node.bytes;
    for (const row of node.rows()) {
      writer.add(row);
      done += row.key.length + row.value.length;
      progress({ done: Math.min(done, total), total });
    }
    const { clusterId, index, term } = node;
    return writer.finish({ clusterId, index, term, createdAt, version });
  } finally {
    writer.abandon();
  }
}

function damaged(why: string): KvraftError {
  return new KvraftError(
    "CORRUPTION",
    `Cannot back up the state: ${why}; begin again, or use another node's (--server)`,
  );
}
