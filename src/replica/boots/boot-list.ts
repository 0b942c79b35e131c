/**
 * The file `boots` of a data directory. It lists the boots of the node. A boot is one start of the node's process, with a
 * random id. Each process appends its boot before it makes itself known to any other node.
 *
 * Other members remember this node's boots, and refuse the node if one of them is missing from the file. So once another
 * node may know a boot, that boot is never changed or removed.
 *
 *     boots = "KVBT", version u8 (1), zeros to 16 bytes, boot*
 *     boot  = boot id 8 bytes, crc u32 over the id, seeded with the boot's number; the first boot has number 1
 *
 * The number of a boot is its position in the list, so finding a boot takes only one read of 12 bytes. Example: the second
 * boot is in bytes 28 to 39. Even with a restart every second, the file grows by only 1 MiB a day.
 */
import type { Disk, DiskFile } from "../../env/disk/disk.ts";
import { replaceFile } from "../../env/disk/replace-file.ts";
import { withFile } from "../../env/disk/with-file.ts";
import { advice, joined } from "../../lib/advice.ts";
import { type Bytes, equalBytes, toHex } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/checksum.ts";
import { ByteWriter, readU32 } from "../../lib/codec.ts";
import { KvraftError, LostDirectory } from "../../lib/error.ts";
import type { Boot } from "../../rpc/hello.ts";

const fileName = "boots";
/** The magic number of the file: the text "KVBT", read as a little-endian number. */
const magic = 0x5442_564b;
const version = 1;
const headerBytes = 16;
const bootBytes = 12;

export class BootList {
  /** Identifies the current start of the server, by a serial number and a random id. */
  readonly boot: Boot;
  readonly #file: DiskFile;

  /**
   * Durably creates the file `boots` with no records, unless the file exists.
   *
   * Never call this for a node that is already in a cluster. For such a node, a missing file means lost data, and a new file
   * would hide the loss.
   */
  static create(disk: Disk, directory: string): void {
    if (disk.exists(`${directory}/${fileName}`)) return;
    replaceFile(disk, directory, fileName, header());
  }

  /** Verifies every record of the file `boots` while no server uses the directory. Throws the same errors as `begin`. */
  static check(disk: Disk, directory: string): void {
    const path = `${directory}/${fileName}`;
    if (!disk.exists(path)) throw missing(directory, path);
    withFile(disk, path, (file) => {
      checkHeader(path, file.read(0, headerBytes));
      const count = Math.floor((file.size() - headerBytes) / bootBytes);
      for (let number = 1; number <= Math.max(1, count); number++) {
        // The last record may be corrupted, because a crash may have interrupted its write. Tolerate that, unless it is the
        // only record.
        const mayBeTorn = number === count && number > 1;
        if (readBoot(file, number) === undefined && !mayBeTorn) throw damaged(path, number);
      }
    });
  }

  /**
   * Opens the file `boots` and appends a record for this process start, with the random id `id`. Returns when the new record
   * is durable. Throws KvraftError: IDENTITY when the file is missing, FORMAT for an unknown version, and CORRUPTION for
   * corrupt bytes.
   */
  static begin(disk: Disk, directory: string, id: string): BootList {
    const path = `${directory}/${fileName}`;
    if (!disk.exists(path)) throw missing(directory, path);
    const file = disk.open(path, "write");
    try {
      checkHeader(path, file.read(0, headerBytes));
      return new BootList(path, file, id);
    } catch (error) {
      file.close();
      throw error;
    }
  }

  private constructor(path: string, file: DiskFile, id: string) {
    this.#file = file;
    // Sync before appending. If the previous process crashed, its record may not be synced yet, and a power cut could then
    // corrupt both that record and the new one. Recovery tolerates corruption only in the last record of the file.
    this.#file.sync();
    const whole = Math.floor((file.size() - headerBytes) / bootBytes);
    let last = whole;
    // If a crash left the last record partly written, overwrite it. This is safe, because no other node knows of the boot
    // (process start) in that record: a process contacts other nodes only after its record is durable.
    if (last > 0 && readBoot(file, last) === undefined) last--;
    if (last > 0 && readBoot(file, last) === undefined) throw damaged(path, last);
    this.boot = { number: last + 1, id };
    const record = new ByteWriter(bootBytes);
    record.id(id);
    record.u32(crc32(record.view(), last + 1));
    file.write(headerBytes + last * bootBytes, record.take());
    file.sync();
  }

  /** Whether this list contains `boot` (one start of the server). Both the number and the id must match. */
  holds(boot: Boot): boolean {
    if (boot.number < 1 || boot.number > this.boot.number) return false;
    return readBoot(this.#file, boot.number) === boot.id;
  }

  /**
   * Whether the path `directory` still leads to the data directory that this process opened. Returns false if the directory
   * was removed, moved or replaced. Returns true after a disk error other than NOT_FOUND, because such an error proves
   * nothing.
   */
  isIn(disk: Disk, directory: string): boolean {
    try {
      return withFile(
        disk,
        `${directory}/${fileName}`,
        (file) => readBoot(file, this.boot.number) === this.boot.id,
      );
    } catch (error) {
      if (error instanceof KvraftError) return error.code !== "NOT_FOUND";
      throw error;
    }
  }

  close(): void {
    this.#file.close();
  }
}

function header(): Bytes {
  const writer = new ByteWriter(headerBytes);
  writer.u32(magic);
  writer.u8(version);
  writer.skip(headerBytes - writer.length);
  return writer.take();
}

function missing(directory: string, path: string): KvraftError {
  return new LostDirectory({
    action: `use "${directory}"`,
    problem:
      `its list of starts, "${path}", is missing, so the other members cannot tell whether the directory is ` +
      "a copy",
    advice: joined("put the file back, or ", advice.replaceNode),
  });
}

function damaged(path: string, number: number): KvraftError {
  return new KvraftError("CORRUPTION", {
    action: `use "${path}"`,
    problem: `start ${number} is corrupt`,
    advice: advice.replaceNode,
  });
}

function checkHeader(path: string, found: Bytes): void {
  if (equalBytes(found, header())) return;
  const isOurs = found.length === headerBytes && readU32(found, 0) === magic;
  if (isOurs && found[4] !== version)
    throw new KvraftError("FORMAT", {
      action: `use "${path}"`,
      problem: `it has format ${found[4]}, this build knows ${version}`,
      advice: "use a newer build",
    });
  throw new KvraftError("CORRUPTION", {
    action: `use "${path}"`,
    problem: `its first ${headerBytes} bytes are corrupt`,
    advice: advice.replaceNode,
  });
}

/** Returns the id of the start (boot) with this number. Returns undefined when its record is missing or corrupt. */
function readBoot(file: DiskFile, number: number): string | undefined {
  const bytes = file.read(headerBytes + (number - 1) * bootBytes, bootBytes);
  if (bytes.length < bootBytes) return undefined;
  if (crc32(bytes.subarray(0, 8), number) !== readU32(bytes, 8)) return undefined;
  return toHex(bytes.subarray(0, 8));
}
