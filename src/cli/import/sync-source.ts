/** Reads the whole source of a sync. A key that is missed here would be deleted, so every doubt is an error. */
import { type Bytes, fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { abridged } from "../../lib/text.ts";
import type { Context } from "../context.ts";
import { tellWarning } from "../output/messages.ts";
import { keysText } from "../output/output.ts";
import { quoteWord } from "../output/quoting.ts";
import { type DirectoryNotes, directoryPuts } from "./directory-reader.ts";
import { entriesOf, formatOfName } from "./entries.ts";
import { type Exclusion, isBookkeeping } from "./exclusion.ts";
import { chosen, trimmed } from "./filter.ts";
import { ignoredByGit } from "./git-ignored.ts";
import { type Format, type ImportedPut, Reading, type ReadingOptions } from "./reading.ts";
import { wantedKeys } from "./sync-plan.ts";

export interface SyncSource {
  /** The keys have the prefix. */
  readonly wanted: readonly ImportedPut[];
  /** Matches the keys in the cluster that the sync must neither change nor delete. */
  readonly isExcluded: Exclusion;
  /** The format of a file, unless --format has named it. */
  readonly guessedFormat?: Format | undefined;
}

export interface SyncOptions extends ReadingOptions {
  readonly prefix: Bytes;
  /** Whether the keys of the source have the prefix already. Undefined if no flag says it. */
  readonly hasPrefix: boolean | undefined;
}

const shownNamesMax = 5;

export async function directorySource(
  context: Context,
  path: string,
  options: SyncOptions,
): Promise<SyncSource> {
  const { isExcluded = () => false, trims } = options;
  const notes: DirectoryNotes = { litter: [], read: new Set() };
  const puts = directoryPuts(path, isExcluded, notes).map((put) => (trims ? trimmed(put) : put));
  const wanted = await wantedKeys(withoutPrefix(puts, options), options.prefix);
  if (notes.litter.length > 0)
    context.stderr.write(
      `left out ${notes.litter.length} of other programs' files: ${listOf(notes.litter)}\n`,
    );
  if (!options.allowed?.includes("git-ignored")) checkNoneIsIgnored(path, [...notes.read]);
  const isLeftOut = forPresentKeys(isExcluded, options);
  return { wanted, isExcluded: (name) => isBookkeeping(name) || isLeftOut(name) };
}

/** A file that git ignores is often a secret, such as `.env`, but it may also be generated for this sync. */
function checkNoneIsIgnored(directory: string, paths: readonly string[]): void {
  const ignored = ignoredByGit(directory, paths);
  const doubtful = ignored ?? paths.filter((path) => /(^|\/)\.|\.env$/.test(path));
  if (doubtful.length === 0) return;
  const cause =
    ignored === undefined
      ? `git is missing or fails in this repository, so it cannot tell whether it ignores ${listOf(doubtful)}`
      : `git ignores ${listOf(doubtful)}`;
  throw cannotSync(`${cause}; give --exclude GLOB to leave a file out, or --allow git-ignored to store it`);
}

export async function fileSource(
  context: Context,
  chunks: AsyncIterable<Bytes>,
  path: string,
  options: SyncOptions,
): Promise<SyncSource> {
  const reading = new Reading({ ...options, prefix: undefined });
  let skipped = 0;
  const leased = new Set<string>();
  async function* puts(): AsyncGenerator<ImportedPut> {
    for await (const entry of chosen(await entriesOf(chunks, path, reading), reading)) {
      const put = entry.read();
      if (put.hasLease) {
        skipped++;
        leased.add(fromUtf8(put.key));
      } else yield put;
    }
  }
  const wanted = await wantedKeys(withoutPrefix(puts(), options), options.prefix);
  for (const warning of reading.warnings) tellWarning(context, warning);
  tellSkipped(context, skipped);
  if (reading.isPartial) throw cannotSync("the file lacks keys, which would be deleted; export all of them");
  const guessedFormat = options.format === undefined ? reading.format : undefined;
  if (guessedFormat !== undefined) checkEnding(path, guessedFormat);
  const isLeftOut: Exclusion = (name) => leased.has(name) || options.isExcluded?.(name) === true;
  return { wanted, isExcluded: forPresentKeys(isLeftOut, options), guessedFormat };
}

/** Returns the exclusion for the keys in the cluster. With --strip-prefix, it also tests a key's name with the prefix. */
function forPresentKeys(isLeftOut: Exclusion, { prefix, hasPrefix }: SyncOptions): Exclusion {
  return hasPrefix ? (name) => isLeftOut(name) || isLeftOut(fromUtf8(prefix) + name) : isLeftOut;
}

export function tellSkipped(context: Context, skipped: number): void {
  if (skipped > 0) context.stderr.write(`left out ${keysText(skipped)} with a lease\n`);
}

export function cannotSync(problem: string): KvraftError {
  return new KvraftError("INVALID_ARGUMENT", `Cannot sync: ${problem}`);
}

/** For the format that a file's extension suggests, the other formats that such a file may contain. */
const relatedFormats: Partial<Record<Format, readonly Format[]>> = {
  json: ["kvraft", "etcd", "consul"],
  yaml: ["json", "etcd", "consul"],
  csv: ["tsv"],
};

function checkEnding(path: string, found: Format): void {
  const named = formatOfName(path);
  if (named === undefined || named === found || relatedFormats[named]?.includes(found)) return;
  throw cannotSync(
    `the name of ${JSON.stringify(path)} says ${named}, but its content has the format ${found}; ` +
      `check the file, or give --format ${found}`,
  );
}

async function* withoutPrefix(
  puts: AsyncIterable<ImportedPut> | Iterable<ImportedPut>,
  { prefix, hasPrefix, isExcluded }: SyncOptions,
): AsyncGenerator<ImportedPut> {
  if (!hasPrefix) return yield* puts;
  for await (const put of puts) {
    if (Buffer.compare(put.key.subarray(0, prefix.length), prefix) !== 0)
      throw cannotSync(
        `--strip-prefix found the key ${abridged(quoteWord(put.key), 200)}, which does not begin with ` +
          `${quoteWord(prefix)}; export only that prefix, or --exclude the others`,
      );
    const key = put.key.subarray(prefix.length);
    if (!isExcluded?.(fromUtf8(key))) yield { ...put, key };
  }
}

function listOf(names: readonly string[]): string {
  const shown = names.slice(0, shownNamesMax).map((name) => quoteWord(toUtf8(name)));
  return shown.join(", ") + (names.length > shown.length ? ` and ${names.length - shown.length} more` : "");
}
