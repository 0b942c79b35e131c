/**
 * Runs a part of the store's benchmark in its own process, so that the memory of other parts does not count. The options
 * come as JSON on the command line, and the figures leave as JSON on stdout.
 */
export interface PartOptions {
  /** An empty directory for the files of this part. */
  readonly directory: string;
  readonly seed: number;
  readonly keys: number;
  readonly memtableBytesMax: number;
  /** Number of sequence numbers that stay readable. Only the part "history" uses it. */
  readonly history?: number;
  /** The database that the part "embedded" measures. */
  readonly subject?: string;
}

export function partOptions(): PartOptions {
  const text = process.argv[2];
  if (text === undefined) throw new Error("A part is started by `bun test/bench/store/main.ts`");
  return JSON.parse(text);
}

export function endPart(figures: object): void {
  process.stdout.write(JSON.stringify(figures), () => process.exit(0));
}

/** Writes a line about the progress when stderr is a terminal. */
export function progress(what: string, done: number, of: number): void {
  if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${what}: ${((100 * done) / of).toFixed(0)} %`);
}

export function endProgress(): void {
  if (process.stderr.isTTY) process.stderr.write("\r\x1b[K");
}
