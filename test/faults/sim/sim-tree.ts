import type { Disk } from "../../../src/env/disk/disk.ts";
import { type Bytes, emptyBytes } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import type { SimDisk } from "./sim-disk.ts";
import type { SimProcess } from "./sim-process.ts";

/**
 * A disk whose directories can be renamed and removed, which a power cut may undo. On the disk below, each directory has an id and
 * holds its files as `ID/name`. Its own name is the empty file `PARENT/name#ID`.
 */
export class SimTree {
  readonly below: SimDisk;
  #ids = 0;

  constructor(below: SimDisk) {
    this.below = below;
    below.movesNeedTargetSync = true;
  }

  /** Stores these files durably. */
  load(files: ReadonlyMap<string, Bytes>): void {
    for (const [path, bytes] of files) {
      this.#createFolder(split(path)[0], () => {});
      this.below.load(new Map([[this.#placeOf(path), bytes]]));
    }
  }

  /** Returns the files in and below a directory, by their paths from there. */
  files(directory: string): Map<string, Bytes> {
    const id = this.#idOf(directory);
    return new Map([
      ...this.#filesIn(id).map((name) => [name, this.below.find(`${id}/${name}`).bytes]),
      ...[...this.#directoriesIn(id).keys()].flatMap((name) =>
        [...this.files(`${directory}/${name}`)].map(([path, bytes]) => [`${name}/${path}`, bytes]),
      ),
    ]);
  }

  of(process: SimProcess): Disk {
    const disk = this.below.of(process);
    const tree: Disk = {
      // As on the real disk, a new directory is made durable by a sync of its parent.
      createFolder: (path) => this.#createFolder(path, (parent) => disk.syncFolder(parent)),
      list: (path) => this.#filesIn(this.#idOf(path)),
      listFolders: (path) => [...this.#directoriesIn(this.#idOf(path)).keys()],
      exists: (path) => this.#idOf(path) !== undefined || this.#isFile(path),
      read: (path) => (this.#isFile(path) ? disk.read(this.#placeOf(path)) : undefined),
      open: (path, mode) => disk.open(this.#placeOf(path), mode),
      rename: (from, to) =>
        disk.rename(this.#placeOf(from, this.#idOf(from)), this.#placeOf(to, this.#idOf(from))),
      remove: (path) => void (this.#isFile(path) && disk.remove(this.#placeOf(path))),
      removeFolder: (path) => {
        for (const name of tree.listFolders(path)) tree.removeFolder(`${path}/${name}`);
        const id = this.#idOf(path);
        if (id !== undefined && this.below.list(id).length === 0) disk.remove(this.#placeOf(path, id));
      },
      syncFolder: (path) => disk.syncFolder(this.#need(path)),
      beginSyncFolder: (path, done) => disk.beginSyncFolder(this.#need(path), done),
      lock: (path) => {
        if (!this.#isFile(path)) tree.open(path, "create").close();
        return disk.lock(this.#placeOf(path));
      },
    };
    return tree;
  }

  #createFolder(path: string, sync: (parent: string) => void): void {
    if (this.#idOf(path) !== undefined) return;
    if (this.#isFile(path)) throw new KvraftError("IO_ERROR", `Cannot create "${path}": it is a file`);
    const [parent] = split(path);
    this.#createFolder(parent, sync);
    sync(this.#need(parent));
    this.below.load(new Map([[this.#placeOf(path, `${++this.#ids}`), emptyBytes]]));
  }

  #idOf(path: string): string | undefined {
    const steps = path.split("/").filter((name) => name !== "" && name !== ".");
    return steps.reduce((id, name) => this.#directoriesIn(id).get(name), "root");
  }

  #need(directory: string): string {
    const id = this.#idOf(directory);
    if (id === undefined)
      throw new KvraftError("NOT_FOUND", `Cannot use "${directory}": there is no such directory`);
    return id;
  }

  /** With `id`, the path is that of a directory. */
  #placeOf(path: string, id?: string): string {
    const [parent, name] = split(path);
    return `${this.#need(parent)}/${name}${id === undefined ? "" : `#${id}`}`;
  }

  #isFile(path: string): boolean {
    const [parent, name] = split(path);
    return this.#filesIn(this.#idOf(parent)).includes(name);
  }

  #directoriesIn(id: string | undefined): Map<string, string> {
    const names = id === undefined ? [] : this.below.list(id);
    return new Map(names.filter((name) => name.includes("#")).map((name) => name.split("#")));
  }

  /** A directory has replaced a file of its name, if a power cut has undone only the file's move away. */
  #filesIn(id: string | undefined): string[] {
    const directories = this.#directoriesIn(id);
    return id === undefined
      ? []
      : this.below.list(id).filter((name) => !name.includes("#") && !directories.has(name));
  }
}

function split(path: string): [parent: string, name: string] {
  const at = path.lastIndexOf("/");
  return [path.slice(0, Math.max(0, at)), path.slice(at + 1)];
}
