import type { Disk, DiskFile, DiskLock } from "../../../src/env/disk/disk.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { assert } from "../../../src/lib/assert.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import type { Fate } from "./plan.ts";
import { SimFile, type UnsyncedWrite } from "./sim-file.ts";
import type { SimProcess } from "./sim-process.ts";
import { inBlocks, type SimVolume } from "./sim-volume.ts";
import type { Timeline } from "./timeline.ts";

/** The present state of a disk. Incidents change it. Times are in ms. */
export interface DiskWeather {
  /** The duration of a durable write beside the event loop. */
  writeMsMin: number;
  writeMsMax: number;
  /** A sync inside the event loop blocks its process for this time. */
  syncMsMin: number;
  syncMsMax: number;
  /** Durable writes do not end. */
  isHung: boolean;
  /**
   * Syncs of the store's worker do not end before this moment. The second field is the end that a waiting sync has
   * seen.
   */
  storeHangsUntilMs: number;
  storeHeldUntilMs: number;
  /** Files cannot grow, and new names cannot be added. */
  isFull: boolean;
  /** Syncs and durable writes fail. The next power cut shows how much of their data was stored. */
  failSyncs: boolean;
}

/** A hung write checks at this interval whether it may end. */
const hungPollMs = 10;

/**
 * Thrown by the operation at which the machine stops, and by all later operations of that process. Such an operation
 * has no effect. The process sees an ordinary failure of the disk, but its reaction has no effect outside.
 */
export class PowerCut extends KvraftError {
  constructor(text: string) {
    super("IO_ERROR", text);
  }
}

type NameChange = (names: Map<string, SimFile>) => void;

/**
 * The disk of a machine. It outlives the processes on the machine, and forgets like a real disk: bytes that were not
 * synced, and names whose directory was not synced. Directories themselves are durable as soon as they exist (see
 * Disk.createFolder). After a kill, the next process sees everything that was written, but nothing becomes durable
 * through this.
 */
export class SimDisk {
  readonly counts = {
    writes: 0,
    durableWrites: 0,
    syncs: 0,
    directorySyncs: 0,
    /** How many operations were delayed or refused because the disk hung, was full or failed. */
    hindered: 0,
    /** How many processes were stopped at an operation. */
    stops: 0,
    flips: 0,
    wipes: 0,
  };
  /** Whether only the sync of the target directory makes a move durable. Otherwise that of either directory does. */
  movesNeedTargetSync = false;
  hasLinks = true;
  /** Gives the disk a capacity. */
  volumeOf: ((path: string) => SimVolume) | undefined;
  /** What each file with a name takes of its volume. */
  readonly #charges = new Map<SimFile, { readonly volume: SimVolume; bytes: number }>();
  readonly #allocatedBytes = new WeakMap<SimFile, number>();
  readonly #timeline: Timeline;
  readonly #prng: Prng;
  readonly #fates: Prng;
  readonly #weather: DiskWeather;
  #names = new Map<string, SimFile>();
  #durableNames = new Map<string, SimFile>();
  readonly #directories = new Set<string>();
  /** For each directory, the changes of names since its last sync, oldest first. */
  readonly #unsyncedNames = new Map<string, NameChange[]>();
  readonly #locks = new Map<string, SimProcess>();
  #stop: { readonly text: string; operations: number; readonly stop: () => void } | undefined;

  constructor(timeline: Timeline, prng: Prng, weather: DiskWeather) {
    this.#timeline = timeline;
    this.#prng = prng.fork();
    this.#fates = prng.fork();
    this.#weather = weather;
  }

  /** Returns the disk as one process sees it. */
  of(process: SimProcess): Disk {
    return new ProcessDisk(this, process);
  }

  /** The process is dead. The system has taken its unfinished writes, and never reports their result. */
  killed(process: SimProcess): void {
    for (const file of this.#names.values()) file.underWay.clear();
    for (const [path, holder] of this.#locks) if (holder === process) this.#locks.delete(path);
  }

  /** The machine loses power. `fate` says what happens to data that was not synced: it is lost, kept, or torn. */
  powerCut(fate: Fate): void {
    for (const changes of this.#unsyncedNames.values()) this.#cutNames(changes, fate);
    this.#unsyncedNames.clear();
    this.#names = new Map(this.#durableNames);
    for (const file of new Set(this.#names.values())) file.powerCut(fate, this.#fates);
    this.#locks.clear();
    this.#recount();
  }

  /** Replaces the disk by an empty one. No process may use the disk. */
  wipe(): void {
    this.counts.wipes++;
    this.#directories.clear();
    this.#unsyncedNames.clear();
    this.#names = new Map();
    this.#durableNames = new Map();
    this.#locks.clear();
  }

  /** Stores these files durably. No process may use the disk. */
  load(files: ReadonlyMap<string, Bytes>): void {
    for (const [path, bytes] of files) {
      const file = new SimFile();
      file.write(0, bytes);
      file.sync();
      this.#names.set(path, file);
      this.#durableNames.set(path, file);
      this.createFolder(directoryOf(path));
    }
  }

  /** Flips a bit, both in the stored bytes and in the visible bytes. */
  flip(path: string, offset: number, bit: number): void {
    this.counts.flips++;
    this.#file("damage", path).flip(offset, bit);
  }

  /**
   * Lets so many more operations happen whose text contains `text`, for example "rename data/store/MANIFEST". Calls
   * `stop` before the next one. If this kills the process, that operation does not happen.
   */
  stopAt(text: string, operations: number, stop: () => void): void {
    this.#stop = { text, operations, stop };
  }

  /** Returns all files, with their visible content. */
  files(): Map<string, Bytes> {
    return new Map([...this.#names].map(([path, file]) => [path, file.bytes]));
  }

  // ---- for processes ----

  /** Called before each change of the disk. A process that has died in the middle of an event changes nothing more. */
  operate(process: SimProcess, operation: string): void {
    if (!process.isAlive) throw new PowerCut(`${process.name} is without power`);
    const stop = this.#stop;
    if (stop === undefined || !operation.includes(stop.text) || --stop.operations >= 0) return;
    this.#stop = undefined;
    this.counts.stops++;
    stop.stop();
    if (!process.isAlive) throw new PowerCut(`${process.name} loses power before it can ${operation}`);
  }

  list(directory: string): string[] {
    const names: string[] = [];
    for (const path of this.#names.keys())
      if (
        path[directory.length] === "/" &&
        path.startsWith(directory) &&
        !path.includes("/", directory.length + 1)
      )
        names.push(path.slice(directory.length + 1));
    return names.sort();
  }

  listFolders(directory: string): string[] {
    const inside = [...this.#directories].filter(
      (path) => path.includes("/") && directoryOf(path) === directory,
    );
    return inside.map((path) => path.slice(directory.length + 1)).sort();
  }

  createFolder(path: string): void {
    this.#directories.add(path);
    if (path.includes("/")) this.createFolder(directoryOf(path));
  }

  exists(path: string): boolean {
    return this.#names.has(path) || this.#directories.has(path.replace(/\/\.$/, ""));
  }

  find(path: string): SimFile | undefined {
    return this.#names.get(path);
  }

  open(path: string, isNew: boolean): SimFile {
    if (!isNew) return this.#file("open", path);
    if (this.#names.has(path))
      throw new KvraftError("IO_ERROR", { action: `create "${path}"`, problem: "it exists already" });
    this.#needRoom("create", path, this.volumeOf?.(path).taken === "inodes");
    const file = new SimFile();
    this.#change(path, (names) => names.set(path, file));
    return file;
  }

  allocate(path: string, bytes: number): number {
    const file = this.open(path, bytes > 0 && !this.#names.has(path));
    const charge = this.#charges.get(file);
    if (charge === undefined) return 0;
    this.#allocatedBytes.set(
      file,
      Math.min(inBlocks(Math.max(bytes, charge.bytes)), charge.bytes + charge.volume.writableBytes),
    );
    this.#recount();
    return this.#allocatedBytes.get(file)!;
  }

  rename(from: string, to: string): void {
    const file = this.#file("rename", from);
    const move: NameChange = (names) => {
      names.delete(from);
      names.set(to, file);
    };
    this.#change(to, move);
    // The move is atomic: the old name goes only if the new one is there.
    const leave: NameChange = (names) => names.get(to) === file && names.delete(from);
    if (directoryOf(from) !== directoryOf(to)) this.#change(from, this.movesNeedTargetSync ? leave : move);
  }

  link(from: string, to: string): boolean {
    if (!this.hasLinks) return false;
    const file = this.#file("link", from);
    assert(!this.#names.has(to), `a link gets a new name: "${to}"`);
    this.#needRoom("link", to);
    this.#change(to, (names) => names.set(to, file));
    return true;
  }

  remove(path: string): void {
    if (!this.#names.has(path)) return;
    this.#change(path, (names) => names.delete(path));
  }

  syncFolder(process: SimProcess, path: string): void {
    this.counts.directorySyncs++;
    this.#stall(process);
    if (this.#weather.failSyncs) throw this.#failed("sync the directory", path);
    for (const change of this.#unsyncedNames.get(path) ?? []) change(this.#durableNames);
    this.#unsyncedNames.delete(path);
  }

  /** Only the changes from before the call become durable. */
  beginSyncFolder(process: SimProcess, path: string, done: (error?: Error) => void): void {
    this.counts.directorySyncs++;
    const earlier = new Set(this.#unsyncedNames.get(path));
    this.#timeline.at(process.nowMs + this.#between("writeMs"), process, () => {
      if (this.#weather.failSyncs) return done(this.#failed("sync the directory", path));
      const changes = this.#unsyncedNames.get(path) ?? [];
      while (changes.length > 0 && earlier.has(changes[0]!)) changes.shift()!(this.#durableNames);
      if (changes.length === 0) this.#unsyncedNames.delete(path);
      done();
    });
  }

  write(file: SimFile, path: string, offset: number, bytes: Bytes): UnsyncedWrite {
    this.counts.writes++;
    if (this.#weather.isFull && offset + bytes.length > file.bytes.length) {
      file.write(offset, bytes.subarray(0, this.#prng.int(0, bytes.length)));
      this.#needRoom("write", path);
    }
    const charge = this.#charges.get(file);
    if (charge !== undefined) {
      const fitting = Math.max(
        0,
        Math.min(bytes.length, charge.bytes + charge.volume.writableBytes - offset),
      );
      const moreBytes = fitting === 0 ? 0 : Math.max(0, inBlocks(offset + fitting) - charge.bytes);
      charge.bytes += moreBytes;
      charge.volume.usedBytes += moreBytes;
      if (fitting > 0 && fitting < bytes.length) file.write(offset, bytes.subarray(0, fitting));
      this.#needRoom("write", path, fitting < bytes.length);
    }
    return file.write(offset, bytes);
  }

  sync(process: SimProcess, file: SimFile, path: string): void {
    this.counts.syncs++;
    this.#stall(process);
    if (this.#weather.failSyncs) throw this.#failed("sync", path);
    file.sync();
  }

  /** Makes only those writes durable that came before the call, and only at the end of the sync. */
  beginSync(process: SimProcess, file: SimFile, path: string, done: (error?: Error) => void): void {
    this.counts.syncs++;
    const writes = [...file.unsynced];
    this.#timeline.at(process.nowMs + this.#between("writeMs"), process, () => {
      if (this.#weather.failSyncs) return done(this.#failed("sync", path));
      for (const write of writes) file.harden(write);
      done();
    });
  }

  writeDurably(
    process: SimProcess,
    file: SimFile,
    path: string,
    offset: number,
    bytes: Bytes,
    done: (error?: Error) => void,
  ): void {
    this.counts.durableWrites++;
    for (const other of file.underWay) {
      const isApart = offset + bytes.length <= other.offset || other.offset + other.bytes.length <= offset;
      assert(isApart, `writes under way together do not overlap, their order is open: "${path}"`);
    }
    let write: UnsyncedWrite | undefined;
    let error: KvraftError | undefined;
    try {
      write = this.write(file, path, offset, bytes);
      file.underWay.add(write);
    } catch (failure) {
      error = failure as KvraftError;
    }
    const end = (): void => {
      if (this.#weather.isHung) {
        this.counts.hindered++;
        this.#timeline.after(hungPollMs, process, end);
        return;
      }
      if (write !== undefined) file.underWay.delete(write);
      if (this.#weather.failSyncs) error ??= this.#failed("write", path);
      if (error === undefined && write !== undefined) file.harden(write);
      done(error);
    };
    this.#timeline.at(process.nowMs + this.#between("writeMs"), process, end);
  }

  lock(process: SimProcess, path: string): DiskLock | undefined {
    const holder = this.#locks.get(path);
    if (holder?.isAlive === true) return undefined;
    this.#locks.set(path, process);
    return {
      release: () => {
        if (this.#locks.get(path) === process) this.#locks.delete(path);
      },
    };
  }

  /**
   * A file system with a journal keeps the first changes. Another file system keeps any of them, for example all but
   * one.
   */
  #cutNames(changes: readonly NameChange[], fate: Fate): void {
    if (fate === "lost") return;
    const how = fate === "kept" ? "all" : this.#fates.pick(["first", "any", "all but one"] as const);
    const chosen = this.#fates.int(0, changes.length - (how === "all but one" ? 1 : 0));
    for (const [at, change] of changes.entries()) {
      const isKept =
        how === "all" ||
        (how === "first" && at < chosen) ||
        (how === "any" && this.#fates.chance(1, 2)) ||
        (how === "all but one" && at !== chosen);
      if (isKept) change(this.#durableNames);
    }
  }

  #change(path: string, change: NameChange): void {
    change(this.#names);
    this.#recount();
    const directory = directoryOf(path);
    const changes = this.#unsyncedNames.get(directory);
    if (changes === undefined) this.#unsyncedNames.set(directory, [change]);
    else changes.push(change);
  }

  #stall(process: SimProcess): void {
    process.spend(this.#between("syncMs"));
    const { storeHangsUntilMs } = this.#weather;
    if (!process.isThread || storeHangsUntilMs <= process.nowMs) return;
    this.counts.hindered++;
    process.spend(storeHangsUntilMs - process.nowMs);
    this.#weather.storeHeldUntilMs = storeHangsUntilMs;
  }

  #failed(action: string, path: string): KvraftError {
    this.counts.hindered++;
    return failed(action, path);
  }

  #between(what: "writeMs" | "syncMs"): number {
    const [min, max] = [this.#weather[`${what}Min`], this.#weather[`${what}Max`]];
    return min + ((max - min) * this.#prng.int(0, 1000)) / 1000;
  }

  #recount(): void {
    if (this.volumeOf === undefined) return;
    for (const { volume, bytes } of this.#charges.values()) volume.usedBytes -= bytes;
    this.#charges.clear();
    for (const [path, file] of this.#names)
      this.#charges.set(file, {
        volume: this.volumeOf(path),
        bytes: Math.max(inBlocks(file.bytes.length), this.#allocatedBytes.get(file) ?? 0),
      });
    for (const { volume, bytes } of this.#charges.values()) volume.usedBytes += bytes;
  }

  #needRoom(action: string, path: string, isAtCapacity = false): void {
    if (!this.#weather.isFull && !isAtCapacity) return;
    this.counts.hindered++;
    throw new KvraftError("NO_SPACE", {
      action: `${action} "${path}"`,
      problem: "no space is left",
      advice: "free some, and start again",
    });
  }

  #file(action: string, path: string): SimFile {
    const file = this.#names.get(path);
    if (file === undefined)
      throw new KvraftError("NOT_FOUND", { action: `${action} "${path}"`, problem: "there is no such file" });
    return file;
  }
}

class ProcessDisk implements Disk {
  readonly #disk: SimDisk;
  readonly #process: SimProcess;

  constructor(disk: SimDisk, process: SimProcess) {
    this.#disk = disk;
    this.#process = process;
  }

  createFolder(path: string): void {
    this.#disk.createFolder(path);
  }

  list(path: string): string[] {
    return this.#disk.list(path);
  }

  listFolders(path: string): string[] {
    return this.#disk.listFolders(path);
  }

  exists(path: string): boolean {
    return this.#disk.exists(path);
  }

  read(path: string): Bytes | undefined {
    return this.#disk.find(path)?.bytes.slice();
  }

  open(path: string, mode: "create" | "write" | "read"): DiskFile {
    if (mode === "create") this.#disk.operate(this.#process, `create ${path}`);
    return new ProcessFile(this.#disk, this.#process, this.#disk.open(path, mode === "create"), path);
  }

  allocate(path: string, bytes: number): number {
    this.#disk.operate(this.#process, `allocate ${path}`);
    return this.#disk.allocate(path, bytes);
  }

  rename(from: string, to: string): void {
    this.#disk.operate(this.#process, `rename ${to}`);
    this.#disk.rename(from, to);
  }

  link(from: string, to: string): boolean {
    this.#disk.operate(this.#process, `link ${to}`);
    return this.#disk.link(from, to);
  }

  remove(path: string): void {
    this.#disk.operate(this.#process, `remove ${path}`);
    this.#disk.remove(path);
  }

  syncFolder(path: string): void {
    this.#disk.operate(this.#process, `sync-directory ${path}`);
    this.#disk.syncFolder(this.#process, path);
  }

  beginSyncFolder(path: string, done: (error?: Error) => void): void {
    this.#disk.operate(this.#process, `sync-directory ${path}`);
    this.#disk.beginSyncFolder(this.#process, path, done);
  }

  lock(path: string): DiskLock | undefined {
    return this.#disk.lock(this.#process, path);
  }
}

class ProcessFile implements DiskFile {
  readonly #disk: SimDisk;
  readonly #process: SimProcess;
  readonly #file: SimFile;
  readonly #path: string;
  #isClosed = false;

  constructor(disk: SimDisk, process: SimProcess, file: SimFile, path: string) {
    this.#disk = disk;
    this.#process = process;
    this.#file = file;
    this.#path = path;
  }

  size(): number {
    return this.#used().bytes.length;
  }

  read(offset: number, length: number): Bytes {
    assert(
      Number.isInteger(offset) && Number.isInteger(length),
      "a disk reads whole bytes, as a real one does",
    );
    return this.#used().bytes.slice(offset, offset + length);
  }

  write(offset: number, bytes: Bytes): void {
    this.#disk.operate(this.#process, `write ${this.#path}`);
    this.#disk.write(this.#used(), this.#path, offset, bytes);
  }

  sync(): void {
    this.#disk.operate(this.#process, `sync ${this.#path}`);
    this.#disk.sync(this.#process, this.#used(), this.#path);
  }

  beginSync(done: (error?: Error) => void): void {
    this.#disk.operate(this.#process, `sync ${this.#path}`);
    this.#disk.beginSync(this.#process, this.#used(), this.#path, done);
  }

  writeDurably(offset: number, bytes: Bytes, done: (error?: Error) => void): void {
    this.#disk.operate(this.#process, `write ${this.#path}`);
    this.#disk.writeDurably(this.#process, this.#used(), this.#path, offset, bytes, done);
  }

  close(): void {
    this.#isClosed = true;
  }

  #used(): SimFile {
    assert(!this.#isClosed, "a file is used before it is closed");
    return this.#file;
  }
}

function failed(action: string, path: string): KvraftError {
  return new KvraftError("IO_ERROR", {
    action: `${action} "${path}"`,
    problem: "the disk has failed",
    advice: "check it, and start again",
  });
}

function directoryOf(path: string): string {
  return path.slice(0, path.lastIndexOf("/"));
}
