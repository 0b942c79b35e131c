import type { Disk, DiskFile, DiskLock } from "../../../src/env/disk/disk.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { assert } from "../../../src/lib/assert.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";

/** The operation at which the machine stops throws this error. The operation has changed nothing. */
export class PowerCut extends Error {}

/** Says whether a crash loses, keeps or partly keeps the changes that were not synced. */
export type Fate = "lost" | "kept" | "torn";

/** A disk writes each sector completely or not at all. A torn write changes some of its sectors. */
const sectorBytes = 512;

interface Write {
  readonly offset: number;
  readonly bytes: Bytes;
}

/** Bytes that can grow at the end without a copy each time. Copies share their memory until one of them changes. */
class Content {
  #bytes: Bytes = new Uint8Array(0);
  #length = 0;
  #isShared = false;
  /** Whether a test may change the bytes at any time. They cannot be shared then. */
  #isLent = false;

  copy(): Content {
    const copy = new Content();
    copy.#bytes = this.#isLent ? this.#bytes.slice() : this.#bytes;
    copy.#length = this.#length;
    if (!this.#isLent) this.#isShared = copy.#isShared = true;
    return copy;
  }

  /** Returns the bytes for a caller that may change them. */
  lend(): Bytes {
    this.#own(this.#length);
    this.#isLent = true;
    return this.view();
  }

  view(): Bytes {
    return this.#bytes.subarray(0, this.#length);
  }

  put({ offset, bytes }: Write): void {
    const limit = offset + bytes.length;
    this.#own(limit);
    this.#bytes.set(bytes, offset);
    this.#length = Math.max(this.#length, limit);
  }

  /** Makes sure that the memory is not shared, and has at least this size. */
  #own(size: number): void {
    const { length } = this.#bytes;
    if (!this.#isShared && size <= length) return;
    const own = new Uint8Array(size <= length ? length : Math.max(size, 2 * length));
    own.set(this.view());
    this.#bytes = own;
    this.#isShared = false;
  }
}

/** The content of a file: as a process sees it, and as it is after a crash. */
class Inode {
  readonly content: Content;
  readonly durable: Content;
  unsynced: Write[] = [];

  /** Creates a file that contains a copy of this content durably. */
  constructor(content = new Content()) {
    this.content = content.copy();
    this.durable = content.copy();
  }

  /** Returns a file that contains these bytes durably. */
  static of(bytes: Bytes): Inode {
    const content = new Content();
    content.put({ offset: 0, bytes });
    return new Inode(content);
  }
}

type NameChange = (names: Map<string, Inode>) => void;

interface Pending {
  readonly inode: Inode;
  readonly write: Write;
  readonly done: (error?: Error) => void;
}

/**
 * A disk in memory that loses data as a real disk does: bytes that were not synced, and names whose directory was not
 * synced. A test decides when each durable write ends. The disk counts all operations, and a test can let any
 * operation fail or be the last one.
 */
export class CrashDisk implements Disk {
  /** The number of operations that change something. The operation `powerCutAt` throws PowerCut instead. */
  operations = 0;
  powerCutAt = Number.POSITIVE_INFINITY;
  /** Whether the disk has thrown PowerCut. Some code catches this error. */
  wasCut = false;
  /** The number of open files. */
  openFiles = 0;
  /** The number of bytes that were read, and that were given to the disk to write. */
  bytesRead = 0;
  bytesWritten = 0;
  /** A test sets this function. If it returns an error for an operation, the operation fails with this error. */
  failure: ((action: string, path: string) => KvraftError | undefined) | undefined;
  /** The size of the largest read. Tests check that no read is unlimited. */
  largestRead = 0;
  #names = new Map<string, Inode>();
  #durableNames = new Map<string, Inode>();
  /** The changes of names in each directory since its last sync. */
  readonly #unsyncedNames = new Map<string, NameChange[]>();
  #pending: Pending[] = [];

  get usedBytes(): number {
    return this.#names.values().reduce((sum, { content }) => sum + content.view().length, 0);
  }

  get pendingCount(): number {
    return this.#pending.length;
  }

  /** Ends the oldest durable write. */
  runOne(): void {
    const { inode, write, done } = this.#pending[0]!;
    this.#count("finish", "");
    this.#pending.shift();
    inode.durable.put(write);
    inode.unsynced.splice(inode.unsynced.indexOf(write), 1);
    done();
  }

  /** Ends all durable writes, also new ones that begin meanwhile. */
  run(): void {
    while (this.#pending.length > 0) this.runOne();
  }

  /** Lets the oldest durable write fail. The next crash decides which part of the write reached the disk. */
  failOne(error: KvraftError): void {
    this.#pending.shift()!.done(error);
  }

  /** Lets the newest durable write fail. */
  failLast(error: KvraftError): void {
    this.#pending.pop()!.done(error);
  }

  /**
   * Returns the disk that the next start finds after a power cut. Writes on this disk never end afterwards.
   * `keepsName` decides for each change of a name whether it is kept; without this function `fate` decides.
   */
  crash(fate: Fate, prng: Prng, keepsName?: () => boolean): CrashDisk {
    const next = new CrashDisk();
    const keeps = (): boolean => fate === "kept" || (fate === "torn" && prng.chance(1, 2));
    for (const changes of this.#unsyncedNames.values()) {
      for (const change of changes) if ((keepsName ?? keeps)()) change(this.#durableNames);
    }
    for (const [path, inode] of this.#durableNames) {
      for (const write of inode.unsynced) keepPart(inode, write, keeps);
      const survivor = new Inode(inode.durable);
      next.#names.set(path, survivor);
      next.#durableNames.set(path, survivor);
    }
    this.#pending = [];
    this.powerCutAt = 0;
    return next;
  }

  /**
   * Returns the disk after the process was killed. The operating system still writes everything that the process gave
   * to it.
   */
  kill(): CrashDisk {
    const next = new CrashDisk();
    next.#names = this.#names;
    next.#durableNames = this.#durableNames;
    for (const [directory, changes] of this.#unsyncedNames) next.#unsyncedNames.set(directory, changes);
    this.#pending = [];
    this.powerCutAt = 0;
    return next;
  }

  /** Returns the content of a file. A test can corrupt the file by changing these bytes. */
  raw(path: string): Bytes {
    return this.#inode("open", path).content.lend();
  }

  /** Replaces the content of a file durably. A test uses this to corrupt a file. */
  replace(path: string, content: Bytes): void {
    this.remove(path);
    this.#change(path, (names) => names.set(path, Inode.of(content)));
    this.syncFolder(directoryOf(path));
  }

  /** Returns all file names with a hash of the content, to compare two states of the disk. */
  snapshot(): Map<string, string> {
    const files = new Map<string, string>();
    for (const [path, inode] of this.#names) files.set(path, Bun.hash(inode.content.view()).toString(16));
    return files;
  }

  /** Returns a disk with the same durable content. Corruption of the copy does not change this disk. */
  copy(): CrashDisk {
    const next = new CrashDisk();
    for (const [path, inode] of this.#names) {
      const twin = new Inode(inode.content);
      next.#names.set(path, twin);
      next.#durableNames.set(path, twin);
    }
    return next;
  }

  createFolder(path: string): void {
    this.#count("createFolder", path);
  }

  list(path: string): string[] {
    const names: string[] = [];
    for (const name of this.#names.keys()) {
      if (directoryOf(name) === path) names.push(name.slice(path.length + 1));
    }
    return names.sort();
  }

  listFolders(path: string): string[] {
    const below = [...this.#names.keys()].filter(
      (name) => name.startsWith(`${path}/`) && directoryOf(name) !== path,
    );
    return [...new Set(below.map((name) => name.slice(path.length + 1).split("/")[0]))].sort();
  }

  exists(path: string): boolean {
    if (path.endsWith("/.")) return !this.#names.has(path.slice(0, -2)) && this.exists(path.slice(0, -2));
    return this.#names.has(path) || this.#unsyncedNames.has(path) || this.list(path).length > 0;
  }

  read(path: string): Bytes | undefined {
    return this.#names.get(path)?.content.view().slice();
  }

  open(path: string, mode: "create" | "write" | "read"): DiskFile {
    if (mode === "create") {
      this.#count("create", path);
      if (this.#names.has(path)) throw new KvraftError("IO_ERROR", `Cannot create "${path}": it exists`);
      const inode = new Inode();
      this.#change(path, (names) => names.set(path, inode));
      return new CrashFile(this, inode, path);
    }
    return new CrashFile(this, this.#inode("open", path), path);
  }

  rename(from: string, to: string): void {
    this.#count("rename", from);
    const inode = this.#inode("rename", from);
    this.#change(to, (names) => {
      names.delete(from);
      names.set(to, inode);
    });
  }

  remove(path: string): void {
    this.#count("remove", path);
    this.#change(path, (names) => names.delete(path));
  }

  syncFolder(path: string): void {
    this.#count("syncFolder", path);
    for (const change of this.#unsyncedNames.get(path) ?? []) change(this.#durableNames);
    this.#unsyncedNames.delete(path);
  }

  lock(): DiskLock | undefined {
    return { release() {} };
  }

  readFrom(inode: Inode, offset: number, length: number): Bytes {
    this.largestRead = Math.max(this.largestRead, length);
    const bytes = inode.content.view().slice(offset, offset + length);
    this.bytesRead += bytes.length;
    return bytes;
  }

  writeTo(inode: Inode, path: string, offset: number, bytes: Bytes): Write {
    this.#count("write", path);
    this.bytesWritten += bytes.length;
    const write = { offset, bytes: bytes.slice() };
    inode.content.put(write);
    inode.unsynced.push(write);
    return write;
  }

  sync(inode: Inode, path: string): void {
    this.#count("sync", path);
    for (const write of inode.unsynced) inode.durable.put(write);
    inode.unsynced = [];
  }

  writeDurablyTo(inode: Inode, path: string, offset: number, bytes: Bytes, done: Pending["done"]): void {
    for (const { inode: other, write } of this.#pending) {
      const isApart = offset + bytes.length <= write.offset || write.offset + write.bytes.length <= offset;
      assert(
        other !== inode || isApart,
        "writes that are under way together do not overlap: their order is open",
      );
    }
    this.#pending.push({ inode, write: this.writeTo(inode, path, offset, bytes), done });
  }

  #count(action: string, path: string): void {
    if (this.operations >= this.powerCutAt) {
      this.wasCut = true;
      throw new PowerCut(`${action} ${path}`);
    }
    this.operations++;
    const failure = this.failure?.(action, path);
    if (failure !== undefined) throw failure;
  }

  #change(path: string, change: NameChange): void {
    change(this.#names);
    const directory = directoryOf(path);
    const changes = this.#unsyncedNames.get(directory) ?? [];
    changes.push(change);
    this.#unsyncedNames.set(directory, changes);
  }

  #inode(action: string, path: string): Inode {
    const inode = this.#names.get(path);
    if (inode === undefined) throw new KvraftError("NOT_FOUND", `Cannot ${action} "${path}": there is none`);
    return inode;
  }
}

class CrashFile implements DiskFile {
  readonly #disk: CrashDisk;
  readonly #inode: Inode;
  readonly #path: string;
  #isClosed = false;

  constructor(disk: CrashDisk, inode: Inode, path: string) {
    this.#disk = disk;
    this.#inode = inode;
    this.#path = path;
    disk.openFiles++;
  }

  size(): number {
    return this.#inode.content.view().length;
  }

  read(offset: number, length: number): Bytes {
    assert(!this.#isClosed, "a file is used before it is closed");
    assert(
      Number.isInteger(offset) && Number.isInteger(length),
      "a disk reads whole bytes, as a real one does",
    );
    return this.#disk.readFrom(this.#inode, offset, length);
  }

  write(offset: number, bytes: Bytes): void {
    assert(!this.#isClosed, "a file is used before it is closed");
    this.#disk.writeTo(this.#inode, this.#path, offset, bytes);
  }

  sync(): void {
    this.#disk.sync(this.#inode, this.#path);
  }

  beginSync(): void {
    assert(false, "the Raft log syncs with its writes");
  }

  writeDurably(offset: number, bytes: Bytes, done: (error?: Error) => void): void {
    assert(!this.#isClosed, "a file is used before it is closed");
    this.#disk.writeDurablyTo(this.#inode, this.#path, offset, bytes, done);
  }

  close(): void {
    if (!this.#isClosed) this.#disk.openFiles--;
    this.#isClosed = true;
  }
}

function directoryOf(path: string): string {
  return path.slice(0, path.lastIndexOf("/"));
}

/** Writes some sectors of a write to the disk. */
function keepPart(inode: Inode, write: Write, keeps: () => boolean): void {
  const limit = write.offset + write.bytes.length;
  for (let from = write.offset; from < limit;) {
    const to = Math.min(limit, (Math.floor(from / sectorBytes) + 1) * sectorBytes);
    const bytes = write.bytes.subarray(from - write.offset, to - write.offset);
    if (keeps()) inode.durable.put({ offset: from, bytes });
    from = to;
  }
}
