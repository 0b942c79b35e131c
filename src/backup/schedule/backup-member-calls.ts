/** The calls that the backup member makes to its helper process. */
import { BlockSpool, type SpoolBounds } from "../../env/storage/block-spool.ts";
import { checkRoomBeside } from "../../env/storage/shared-disk.ts";
import type { BackupStorage } from "../../env/storage/storage.ts";
import { ChainWriter } from "./chain-writer.ts";
import { StorageWatch } from "./storage-watch.ts";

/** Any number of these calls may be under way. */
export interface BackupMemberCalls {
  readonly writer: Pick<ChainWriter, keyof ChainWriter>;
  readonly watch: Pick<StorageWatch, keyof StorageWatch>;
}

/** The backup storage is reopened after this time, so that its credentials can change while the server runs. */
const reopenMs = 60_000;

export interface BackupMemberSide extends BackupMemberCalls, Disposable {
  /** Called after a failure, so that the next call reopens the backup storage. */
  failed(): void;
}

/** Builds the helper's side of the calls. Only tests pass `bounds`. */
export function backupMemberSideOf(
  dataDir: string,
  open: (publicKey: string | undefined) => Promise<BackupStorage>,
  monotonicMs: () => number,
  bounds?: SpoolBounds,
): BackupMemberSide {
  const opened = new Map<string | undefined, Promise<BackupStorage>>();
  let openedAtMs = 0;
  const storage = (publicKey?: string): Promise<BackupStorage> => {
    if (monotonicMs() - openedAtMs > reopenMs) opened.clear();
    if (opened.size === 0) openedAtMs = monotonicMs();
    if (!opened.has(publicKey)) opened.set(publicKey, open(publicKey));
    return opened.get(publicKey)!;
  };
  const checkRoom = async (bytes: number): Promise<void> => {
    const { directory } = await storage();
    if (directory !== undefined) await checkRoomBeside(dataDir, directory, bytes);
  };
  const [spool, watch] = [new BlockSpool(dataDir, bounds), new StorageWatch(storage)];
  return {
    writer: new ChainWriter({ storage, spool, checkRoom, wrote: (full, file) => watch.wrote(full, file) }),
    watch,
    failed: () => opened.clear(),
    [Symbol.dispose]: () => spool[Symbol.dispose](),
  };
}
