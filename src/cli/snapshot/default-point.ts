/** What a directory or a prefix means without `--to`, if it has incremental backups. */
import { listChains } from "../../backup/chain/chain-list.ts";
import { describeMoment, endOfChain, furthestOf } from "../../backup/chain/chains.ts";
import { parseIncrementName } from "../../backup/chain/increment-name.ts";
import { latestPoint } from "../../backup/chain/point.ts";
import { checkOrigins, listBackups } from "../../backup/listing.ts";
import type { BackupStorage } from "../../env/storage/storage.ts";
import { KvraftError } from "../../lib/error.ts";
import type { Context } from "../context.ts";
import { locate, withStorage } from "./places.ts";
import type { WantedBackup } from "./with-backup.ts";

/** Returns `wanted`, with the latest point if that is what its place means. Throws a KvraftError if `--to` is needed. */
export async function withDefaultPoint(context: Context, wanted: WantedBackup): Promise<WantedBackup> {
  const { access } = wanted;
  const { place, name } = await locate(context, wanted.place, access);
  if (name !== undefined) return wanted;
  return withStorage(context, place, access, async (storage) => {
    const { files } = await listChains(storage);
    if (!files.some(({ name }) => parseIncrementName(name) !== undefined)) return wanted;
    if (wanted.isForRollback) return refuseLaterChanges(storage).then(() => wanted);
    checkOrigins(storage, (await listBackups(storage, true)).backups);
    const { commandFor } = access;
    // Without --to, the file in a suggested command would stand only for itself.
    const suggestion = commandFor && {
      commandFor: (address: string) => `${commandFor(address)} --to latest`,
    };
    return { ...wanted, point: latestPoint, access: { ...access, ...suggestion } };
  });
}

/** The latest state has the mistake that a rollback should undo, and the full backup lacks the good changes before it. */
async function refuseLaterChanges(storage: BackupStorage): Promise<void> {
  const { chains } = await listBackups(storage, true);
  const full = furthestOf(chains.flatMap(({ name, full }) => (name === undefined ? [] : full)));
  const end = furthestOf(chains.map(endOfChain));
  if (full === undefined || end === undefined || end.revision <= full.revision) return;
  throw new KvraftError("USAGE", {
    action: `choose a point in time in "${storage.addressOf("")}"`,
    problem: `the last full backup has ${describeMoment(full)}, and later changes exist, up to ${describeMoment(end)}`,
    advice: `add --to with a revision or a time before the mistake, or --to ${full.revision} for the full backup`,
  });
}
