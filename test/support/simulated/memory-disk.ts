import type { Disk, DiskFile, DiskLock } from "../../../src/env/disk/disk.ts";
import { assert } from "../../../src/lib/assert.ts";
import { type Bytes, emptyBytes } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";

/** Thrown instead of the step at which the machine loses power. */
export class PowerCut extends Error {
  override readonly name = "PowerCut";
}

interface Inode {
  isDirectory: boolean;
  written: Bytes;
  synced: Bytes;
}

/** A change of file names. A crash may lose it until the directory is synced. A rename is one change. */
interface NameChange {
  readonly directory: string;
  readonly lost: string | undefined;
  readonly got: { readonly path: string; readonly inode: Inode } | undefined;
}

/**
 * A disk in memory that loses unsynced changes in a crash. `images()` returns all disks that a crash may leave now:
 * with every subset of the unsynced changes of names, and with unsynced content missing, half present or complete.
 */
export class MemoryDisk implements Disk {
  /** Number of steps so far that have changed something. */
  steps = 0;
  /** The step at which the machine loses power. */
  cutAt = Infinity;
  /** Called before each step. It may throw an error as a disk does. */
  beforeStep: ((action: string, path: string) => void) | undefined;
  readonly #names: Map<string, Inode>;
  readonly #durable: Map<string, Inode>;
  #pending: NameChange[] = [];
  readonly #locks = new Set<string>();

  constructor(names: ReadonlyMap<string, Inode> = new Map()) {
    // Copy the files, because a change of one disk must not change another disk with the same image.
    const own = Array.from(names, ([path, inode]) => [path, { ...inode }] as const);
    this.#names = new Map(own);
    this.#durable = new Map(own);
  }

  createFolder(path: string): void {
    if (this.#names.has(path)) return;
    this.#step("create the directory", path);
    const inode = { isDirectory: true, written: emptyBytes, synced: emptyBytes };
    this.#names.set(path, inode);
    this.#durable.set(path, inode);
  }

  list(path: string): string[] {
    const prefix = `${path}/`;
    const names: string[] = [];
    for (const [name, inode] of this.#names)
      if (!inode.isDirectory && name.startsWith(prefix)) names.push(name.slice(prefix.length));
    return names.sort();
  }

  exists(path: string): boolean {
    return this.#names.has(path);
  }

  read(path: string): Bytes | undefined {
    return this.#names.get(path)?.written.slice();
  }

  open(path: string, mode: "create" | "write" | "read"): DiskFile {
    const found = this.#names.get(path);
    if (mode !== "create") {
      if (found === undefined)
        throw new KvraftError("NOT_FOUND", `Cannot open "${path}": there is no such file`);
      return this.#file(path, found);
    }
    if (found !== undefined) throw new KvraftError("IO_ERROR", `Cannot create "${path}": it exists`);
    assert(this.#names.has(parent(path)), `the directory of "${path}" exists`);
    this.#step("create", path);
    const inode = { isDirectory: false, written: emptyBytes, synced: emptyBytes };
    this.#change({ directory: parent(path), lost: undefined, got: { path, inode } });
    return this.#file(path, inode);
  }

  rename(from: string, to: string): void {
    this.#step("rename", from);
    const inode = this.#names.get(from);
    assert(inode !== undefined && parent(from) === parent(to), "a rename inside a directory");
    this.#change({ directory: parent(to), lost: from, got: { path: to, inode } });
  }

  remove(path: string): void {
    if (!this.#names.has(path)) return;
    this.#step("remove", path);
    this.#change({ directory: parent(path), lost: path, got: undefined });
  }

  syncFolder(path: string): void {
    this.#step("sync the directory", path);
    for (const change of this.#pending) if (change.directory === path) apply(change, this.#durable);
    this.#pending = this.#pending.filter((change) => change.directory !== path);
  }

  lock(path: string): DiskLock | undefined {
    if (this.#locks.has(path)) return undefined;
    this.#locks.add(path);
    return { release: () => this.#locks.delete(path) };
  }

  /** Damages a file: overwrites it without a step. */
  damage(path: string, bytes: Bytes): void {
    const inode = this.#names.get(path);
    assert(inode !== undefined, "the file exists");
    inode.written = bytes;
    inode.synced = bytes;
  }

  /** Changes the disk as a kill of the process does: all changes stay, synced or not, and the lock is released. */
  killProcess(): void {
    this.cutAt = Infinity;
    this.#locks.clear();
  }

  /** Returns a copy of the present disk with all changes, synced or not, and no lock. */
  fork(): MemoryDisk {
    const fork = new MemoryDisk();
    const twins = new Map<Inode, Inode>();
    const twin = (inode: Inode): Inode => {
      const known = twins.get(inode) ?? { ...inode };
      twins.set(inode, known);
      return known;
    };
    for (const [path, inode] of this.#names) fork.#names.set(path, twin(inode));
    for (const [path, inode] of this.#durable) fork.#durable.set(path, twin(inode));
    fork.#pending = this.#pending.map((change) => ({
      ...change,
      got: change.got && { path: change.got.path, inode: twin(change.got.inode) },
    }));
    return fork;
  }

  /** Returns the disk after an orderly shutdown of the machine. */
  afterShutdown(): MemoryDisk {
    return new MemoryDisk(survivors(this.#names, "nothing"));
  }

  /**
   * Returns a hash that is equal for disks that are equal now and after a crash. Different disks have different hashes,
   * as surely as a hash can tell.
   */
  fingerprint(): string {
    const durable = describeNames(this.#durable);
    const pending = this.#pending.map(({ lost, got }) =>
      [lost, got?.path, got && describe(got.inode)].join("|"),
    );
    return [durable, ...pending].join("\n");
  }

  /**
   * `subsetsMax` limits the number of subsets. They are then evenly spaced, and include none and all of the changes.
   */
  *images(subsetsMax = Infinity): IterableIterator<MemoryDisk> {
    const all = 2 ** this.#pending.length - 1;
    assert(Math.min(all, subsetsMax) < 2 ** pendingMax, "few enough changes to try every subset");
    const count = Math.min(all, subsetsMax - 1);
    for (let at = 0; at <= count; at++) {
      const subset = count === 0 ? 0 : Math.round((at * all) / count);
      const names = new Map(this.#durable);
      this.#pending.forEach((change, at) => {
        if ((subset >> at) & 1) apply(change, names);
      });
      const isSynced = [...names.values()].every((inode) => inode.written === inode.synced);
      const fates = isSynced ? (["nothing"] as const) : (["all", "half", "nothing"] as const);
      for (const lost of fates) yield new MemoryDisk(survivors(names, lost));
    }
  }

  #file(path: string, inode: Inode): DiskFile {
    // The content after the last write, and its memory. An append uses the rest of that memory, which no copy shows.
    let last: Bytes | undefined;
    let memory = emptyBytes;
    return {
      size: () => inode.written.length,
      read: (offset, length) => inode.written.slice(offset, offset + length),
      write: (offset, bytes) => {
        this.#step("write", path);
        const { written } = inode;
        const length = Math.max(written.length, offset + bytes.length);
        if (written !== last || offset < written.length || length > memory.length) {
          memory = new Uint8Array(length + written.length);
          memory.set(written);
        }
        memory.set(bytes, offset);
        last = memory.subarray(0, length);
        inode.written = last;
      },
      sync: () => {
        this.#step("sync", path);
        inode.synced = inode.written;
      },
      beginSync: () => assert(false, "the store syncs nothing beside the event loop"),
      writeDurably: () => assert(false, "the store writes nothing beside the event loop"),
      close: () => {},
    };
  }

  #change(change: NameChange): void {
    apply(change, this.#names);
    this.#pending.push(change);
  }

  #step(action: string, path: string): void {
    if (++this.steps >= this.cutAt) throw new PowerCut(`${action} ${path}`);
    this.beforeStep?.(action, path);
  }
}

const pendingMax = 10;
const hashes = new WeakMap<Bytes, string>();

function describeNames(names: ReadonlyMap<string, Inode>): string {
  return Array.from(names, ([path, inode]) => `${path}|${describe(inode)}`)
    .sort()
    .join("\n");
}

function describe({ written, synced }: Inode): string {
  return written === synced ? hashOf(written) : `${hashOf(written)}|${hashOf(synced)}`;
}

/** Content is replaced and never changed, so its hash can be kept. */
function hashOf(content: Bytes): string {
  const hash = hashes.get(content) ?? Bun.hash(content).toString(36);
  hashes.set(content, hash);
  return hash;
}

function apply({ lost, got }: NameChange, names: Map<string, Inode>): void {
  if (lost !== undefined) names.delete(lost);
  if (got !== undefined) names.set(got.path, got.inode);
}

function survivors(names: ReadonlyMap<string, Inode>, lost: "all" | "half" | "nothing"): Map<string, Inode> {
  const kept = new Map<string, Inode>();
  for (const [path, inode] of names) {
    const directory = parent(path);
    if (directory !== "." && !names.has(directory)) continue;
    let content = inode.synced;
    if (lost === "nothing") content = inode.written;
    else if (lost === "half" && inode.written !== inode.synced)
      content = inode.written.slice(0, inode.written.length >> 1);
    kept.set(path, { isDirectory: inode.isDirectory, written: content, synced: content });
  }
  return kept;
}

function parent(path: string): string {
  const slash = path.lastIndexOf("/");
  return slash === -1 ? "." : path.slice(0, slash);
}
