/**
 * Makes a repair atomic. Each repair has a number, which is above all numbers in the folder. Example with 42:
 *
 *     REPAIRING-42          an empty file; while it exists, the repair is unfinished and nobody opens the store
 *     000043.run ...        the new files
 *     000007.run.lost-42    a replaced file, with its old bytes; also MANIFEST.lost-42
 *     REPAIR-42.txt         the report
 *
 * A repair never changes or removes an old file. So the names are enough to undo an unfinished repair.
 */
import type { Disk } from "../../env/disk.ts";
import { replaceFile } from "../../env/replace-file.ts";
import { emptyBytes, toUtf8 } from "../../lib/bytes.ts";
import { isRunName, manifestName, manifestPath } from "../folder-names.ts";
import { type Manifest, writeManifest } from "../manifest.ts";

const markerPattern = /^REPAIRING-(\d{1,15})$/;
const repairPattern =
  /^(?:REPAIRING-|REPAIR-|(?:MANIFEST|\d+[-.][\w.]+)\.lost-)(\d{1,15})(?:\.txt)?(?:\.new)?$/;

/** Whether a repair has made the file with this name. */
export function isRepairName(name: string): boolean {
  return repairPattern.test(name);
}

export class RepairFiles {
  readonly number: number;
  readonly #disk: Disk;
  readonly #folder: string;

  /** Returns the repair that a crash has interrupted; undefined if there is none. */
  static unfinished(disk: Disk, folder: string): RepairFiles | undefined {
    const [number] = disk.list(folder).flatMap((name) => markerPattern.exec(name)?.[1] ?? []);
    return number === undefined ? undefined : new RepairFiles(disk, folder, Number(number));
  }

  /** Begins a repair whose number is at least `least`. */
  static begin(disk: Disk, folder: string, least: number): RepairFiles {
    const number = disk.list(folder).reduce((most, name) => Math.max(most, numberIn(name) + 1), least);
    const files = new RepairFiles(disk, folder, number);
    // `undo` removes the new MANIFEST by putting the old one back. An empty one counts as lost, as a missing one does.
    if (!disk.exists(manifestPath(folder))) replaceFile(disk, folder, manifestName, emptyBytes);
    disk.open(files.#markerPath, "create").close();
    files.#sync();
    return files;
  }

  private constructor(disk: Disk, folder: string, number: number) {
    this.#disk = disk;
    this.#folder = folder;
    this.number = number;
  }

  /** Renames a file so that no store reads or removes it. Returns the new name. */
  setAside(name: string): string {
    this.#disk.rename(`${this.#folder}/${name}`, `${this.#folder}/${name}${this.#suffix}`);
    return name + this.#suffix;
  }

  /** Ends the repair durably. Requires that the old MANIFEST was set aside. */
  commit(manifest: Manifest, report: string): void {
    // This also syncs the folder. So the old MANIFEST has its new name before the new MANIFEST takes its place.
    replaceFile(this.#disk, this.#folder, this.#reportName, toUtf8(report));
    writeManifest(this.#disk, this.#folder, manifest);
    this.#end();
  }

  /** Puts the old files back, and removes the new ones. After a crash it can be called again. */
  undo(): void {
    for (const name of this.#disk.list(this.#folder)) {
      const path = `${this.#folder}/${name}`;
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
    this.#disk.syncFolder(this.#folder);
  }

  get #markerPath(): string {
    return `${this.#folder}/REPAIRING-${this.number}`;
  }

  get #reportName(): string {
    return `REPAIR-${this.number}.txt`;
  }

  get #suffix(): string {
    return `.lost-${this.number}`;
  }
}

/** Returns the number of a run's file or of a repair; 0 for other names. */
function numberIn(name: string): number {
  return isRunName(name) ? Number.parseInt(name, 10) : Number(repairPattern.exec(name)?.[1] ?? 0);
}
