/** Copies a store without moving its rows. Table files never change, so two stores can share them as hard links. */
import type { Disk } from "../env/disk/disk.ts";
import { withFile } from "../env/disk/with-file.ts";
import type { Tables } from "../env/tables/tables.ts";
import type { ExaminationProgress } from "../lib/examination.ts";
import { checkBlocks } from "./check/scrub-table.ts";
import { estimateSpace, totalFileBytes } from "./compaction/space-estimate.ts";
import { runPath } from "./directory-names.ts";
import { type Applied, filesOf, readManifest, writeManifest } from "./manifest.ts";
import type { FileSample } from "./run/key-sample.ts";
import { Table } from "./run/table.ts";

/**
 * Verifies the checksum of every block of a store that is locked. Throws CORRUPTION. Returns about how many bytes its files
 * would have without history and garbage.
 */
export function* checkTables(
  { disk, tables }: { readonly disk: Disk; readonly tables: Tables },
  directory: string,
): Generator<ExaminationProgress, number> {
  const manifest = readManifest(disk, directory);
  const samples = new Map<number, FileSample>();
  const total = totalFileBytes(filesOf(manifest));
  let done = 0;
  for (const file of filesOf(manifest)) {
    const table = new Table(tables, directory, file, undefined);
    try {
      const { sample, sequenceMin, sequenceMax } = table.footer;
      samples.set(file.number, { ...sample, sequenceMin, sequenceMax });
      const checkSome = checkBlocks(table, table);
      for (let bytes = checkSome(); bytes > 0; bytes = checkSome()) {
        done += bytes;
        yield { done, total };
      }
    } finally {
      table.release();
    }
  }
  return total === 0
    ? 0
    : total / estimateSpace({ ...manifest, historyFloor: manifest.sequence }, samples).ratio;
}

/**
 * Durably makes `to` a store with the files of `from`, which is locked. It counts as installed at the entry `applied`.
 * Returns false if the file system refuses a link; the caller then removes what is in `to`.
 */
export function linkStore(disk: Disk, from: string, to: string, applied: Applied): boolean {
  const manifest = readManifest(disk, from);
  disk.createFolder(to);
  for (const { number } of filesOf(manifest)) {
    if (disk.link?.(runPath(from, number), runPath(to, number)) !== true) return false;
    // Sync the file, because `from` may be a fresh copy that is not durable yet.
    withFile(disk, runPath(to, number), (file) => file.sync());
  }
  writeManifest(disk, to, { ...manifest, applied, logStart: applied });
  return true;
}
