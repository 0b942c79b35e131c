/** A table file that `OpenTables` may close at any time to free a file descriptor. The next read reopens it. */
export interface Closable {
  /** A higher number means a more recent use. `OpenTables` closes the least recently used table first. */
  lastUse: number;
  closeFile(): void;
}

/**
 * Limits how many table files are open in this thread. A store may have thousands of tables, and a process may have
 * only a few hundred descriptors. If the limit is reached, the table that was read longest ago is closed. This is
 * LevelDB's table cache with `max_open_files`.
 */
export class OpenTables {
  readonly #max: number;
  readonly #tables = new Set<Closable>();
  #uses = 0;

  constructor(max: number) {
    this.#max = max;
  }

  /** Closes the least recently used table files, if necessary, so that one more can be opened within the limit. */
  makeRoom(): void {
    while (this.#tables.size >= this.#max) this.#close(this.#oldest());
  }

  /**
   * Closes half of the open files. Call it when the system has no free file descriptor. Returns whether any file
   * was open.
   */
  shrink(): boolean {
    const oldestFirst = [...this.#tables].sort((one, other) => one.lastUse - other.lastUse);
    for (const table of oldestFirst.slice(0, Math.ceil(oldestFirst.length / 2))) this.#close(table);
    return oldestFirst.length > 0;
  }

  /** Adds a table whose file was just opened. */
  add(table: Closable): void {
    this.#tables.add(table);
    this.used(table);
  }

  used(table: Closable): void {
    table.lastUse = ++this.#uses;
  }

  /** Removes a closed table from the set of open tables. */
  delete(table: Closable): void {
    this.#tables.delete(table);
  }

  #close(table: Closable): void {
    this.#tables.delete(table);
    table.closeFile();
  }

  #oldest(): Closable {
    let oldest: Closable | undefined;
    for (const table of this.#tables)
      if (oldest === undefined || table.lastUse < oldest.lastUse) oldest = table;
    return oldest!;
  }
}

/** The largest number of table files that one thread keeps open. LevelDB has the same default. */
const openTablesMax = 1000;
/**
 * The number of file descriptors that are reserved for connections and for files other than table files. Table files may use
 * a part of the remaining descriptors.
 */
const otherDescriptors = 152;
const openTablesMin = 8;

/**
 * Returns how many table files one thread may keep open, given the process's file descriptor limit. Two threads read tables:
 * the main thread and the store's worker. Each gets about a sixth of the limit, which leaves most descriptors for network
 * connections.
 */
export function openTablesMaxOf(descriptorsMax: number | undefined): number {
  if (descriptorsMax === undefined) return openTablesMax;
  const share = Math.floor((descriptorsMax - otherDescriptors) / 6);
  return Math.min(openTablesMax, Math.max(openTablesMin, share));
}
