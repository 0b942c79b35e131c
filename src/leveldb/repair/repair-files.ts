/**
 * Makes a repair atomic. Each repair gets a number higher than any in the directory's file names. Repair 42 creates:
 *
 *     REPAIRING-42          an empty file; while it exists, the repair is unfinished and nobody opens the store
 *     000043.run ...        the new files
 *     000007.run.lost-42    a replaced file, with its old bytes; also MANIFEST.lost-42
 *     REPAIR-42.txt         the report
 *
 * A repair only renames old files, and never changes or removes them. An unfinished repair can therefore be undone from
 * the file names alone.
 */
import type { Disk } from "../../env/disk/disk.ts";
import { replaceFile } from "../../env/disk/replace-file.ts";
import { emptyBytes, toUtf8 } from "../../lib/bytes.ts";
import { isRunName, manifestName, manifestPath } from "../directory-names.ts";
import { type Manifest, writeManifest } from "../manifest.ts";

const markerPattern = /^REPAIRING-(\d{1,15})$/;
const repairPattern =
  /^(?:REPAIRING-|REPAIR-|(?:MANIFEST|\d+[-.][\w.]+)\.lost-)(\d{1,15})(?:\.txt)?(?:\.new)?$/;

/** Whether `name` is the name of a file that only a repair creates, such as `REPAIR-42.txt` or `000007.run.lost-42`. */
export function isRepairName(name: string): boolean {
  return repairPattern.test(name);
}

export class RepairFiles {
  readonly number: number;
  readonly #disk: Disk;
  readonly #directory: string;

  /** Returns the repair that a crash has interrupted; undefined if there is none. */
  static unfinished(disk: Disk, directory: string): RepairFiles | undefined {
    const [number] = disk.list(directory).flatMap((name) => markerPattern.exec(name)?.[1] ?? []);
    return number === undefined ? undefined : new RepairFiles(disk, directory, Number(number));
  }

  /**
   * Starts a repair by durably creating its marker file `REPAIRING-N`. N is at least `least`, and higher than the number
   * of any table file or earlier repair in the directory.
   */
  static begin(disk: Disk, directory: string, least: number): RepairFiles {
    const number = disk.list(directory).reduce((most, name) => Math.max(most, numberIn(name) + 1), least);
    const files = new RepairFiles(disk, directory, number);
    // `undo` cancels a repair by putting the old MANIFEST back, so an old one must exist. If it is missing, create an empty
    // one. A later repair treats an empty MANIFEST like a missing one.
    if (!disk.exists(manifestPath(directory))) replaceFile(disk, directory, manifestName, emptyBytes);
    disk.open(files.#markerPath, "create").close();
    files.#sync();
    return files;
  }

  private constructor(disk: Disk, directory: string, number: number) {
    this.#disk = disk;
    this.#directory = directory;
    this.number = number;
  }

  /** Appends `.lost-N` to a file's name, so that the store neither reads nor removes the file. Returns the new name. */
  setAside(name: string): string {
    this.#disk.rename(`${this.#directory}/${name}`, `${this.#directory}/${name}${this.#suffix}`);
    return name + this.#suffix;
  }

  /**
   * Ends the repair: durably writes the report and the new MANIFEST, and then deletes the marker file `REPAIRING-N`.
   * The caller must first rename the old MANIFEST with `setAside`.
   */
  commit(manifest: Manifest, report: string): void {
    // Write the report before the new MANIFEST. `replaceFile` also syncs the directory, which makes the caller's rename of
    // the old MANIFEST durable. That rename must be durable before the new MANIFEST is written.
    replaceFile(this.#disk, this.#directory, this.#reportName, toUtf8(report));
    writeManifest(this.#disk, this.#directory, manifest);
    this.#end();
  }

  /** Rolls the repair back: restores the old files and removes the new ones. Safe to call again after a crash. */
  undo(): void {
    for (const name of this.#disk.list(this.#directory)) {
      const path = `${this.#directory}/${name}`;
      const isNew = name.startsWith(this.#reportName) || (isRunName(name) && numberIn(name) > this.number);
      if (isNew) this.#disk.remove(path);
      else if (name.endsWith(this.#suffix)) this.#disk.rename(path, path.slice(0, -this.#suffix.length));
    }
    this.#sync();
    this.#end();
  }

  #end(): void {
    this.#disk.remove(this.#markerPath);
    this.#sync();
  }

  #sync(): void {
    this.#disk.syncFolder(this.#directory);
  }

  get #markerPath(): string {
    return `${this.#directory}/REPAIRING-${this.number}`;
  }

  get #reportName(): string {
    return `REPAIR-${this.number}.txt`;
  }

  get #suffix(): string {
    return `.lost-${this.number}`;
  }
}

/** Returns the number in a file name such as `000007.run` or `REPAIR-42.txt`; 0 for unrelated names. */
function numberIn(name: string): number {
  return isRunName(name) ? Number.parseInt(name, 10) : Number(repairPattern.exec(name)?.[1] ?? 0);
}
