import { readFileSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";
import { atEnd, temporaryDirectory } from "../../support/processes/processes.ts";

export interface OwnDisk {
  readonly path: string;
  /** Syncs the file system, and returns how many bytes its device has been given, with journal and metadata. */
  writtenBytes(): Promise<number>;
}

const sectorBytes = 512;

/**
 * Mounts a new ext4 on a loop device, which needs root. Only a device tells what reaches the disk: the count of a process
 * leaves out the journal, and has a whole folio of the page cache for each small write.
 */
export async function mountOwnDisk(size = "16G"): Promise<OwnDisk> {
  const [image, path] = [join(temporaryDirectory(), "image"), temporaryDirectory()];
  await $`mkfs.ext4 -q -J size=64 -E lazy_itable_init=0,lazy_journal_init=0 -N 65536 ${image} ${size}`.quiet();
  await $`mount -o loop ${image} ${path}`;
  atEnd(() => $`umount --lazy ${path}`);
  const statistics = `/sys/dev/block/${(await $`mountpoint --fs-devno ${path}`.text()).trim()}/stat`;
  return {
    path,
    async writtenBytes(): Promise<number> {
      await $`sync --file-system ${path}`;
      return sectorBytes * Number(readFileSync(statistics, "utf8").trim().split(/\s+/)[6]);
    },
  };
}
