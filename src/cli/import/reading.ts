import type { TimeOptions } from "../../config/spelled-time.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import type { Exclusion } from "./exclusion.ts";

export const formats = [
  "kvraft",
  "etcd",
  "consul",
  "json",
  "yaml",
  "csv",
  "tsv",
  "env",
  "properties",
] as const;
export type Format = (typeof formats)[number];

/** The doubts that `--allow` settles. */
export const allowances = [
  "empty-values",
  "git-ignored",
  "partial",
  "profiles",
  "quotes",
  "titles",
  "variables",
] as const;
export type Allowance = (typeof allowances)[number];

/** What the flags say about the input file. Options that are not given are detected from its content. */
export interface ReadingOptions extends TimeOptions {
  readonly format?: Format | undefined;
  readonly hasHeader?: boolean | undefined;
  readonly delimiter?: string | undefined;
  readonly encoding?: string | undefined;
  readonly prefix?: Bytes | undefined;
  readonly isExcluded?: Exclusion | undefined;
  readonly trims?: boolean | undefined;
  readonly isNested?: boolean | undefined;
  /** Whether a table has the quotes of CSV. If not, a quote is data. */
  readonly hasQuotes?: boolean | undefined;
  readonly repeated?: "first" | "last" | undefined;
  /** The names of `--ignore-field`, as `plainName` returns them. */
  readonly ignoredFields?: ReadonlySet<string> | undefined;
  readonly allowed?: readonly Allowance[] | undefined;
  /** The first line to import. */
  readonly from: number;
}

export interface ImportedPut {
  readonly type: "put";
  readonly key: Bytes;
  readonly value: Bytes;
  /** In ms since 1970. */
  readonly expires?: number | undefined;
  readonly ttlMs?: number | undefined;
  readonly hasLease?: boolean;
  /** Set for a record of etcd or Consul without a value, which is either empty or was left out by --keys-only. */
  readonly lacksValue?: boolean;
  /** Set if an earlier line has the same key. */
  readonly isRepeated?: boolean;
}

/** One key of a file. It is decoded on demand, so that --from passes over a corrupt one. */
export interface ImportEntry {
  /** The number of the input line on which the entry begins. */
  readonly line: number;
  /** The approximate size of the entry's text, in bytes. */
  readonly bytes: number;
  read(): ImportedPut;
}

const leafWarningsMax = 100;

/** The state of reading one file, which the readers of all formats share. */
export class Reading {
  readonly options: ReadingOptions;
  /** The format that was named or recognised. */
  format: Format | undefined;
  /** The number of lines, once the file has been read. */
  lineCount = 0;
  /** Whether the reader has found a JSON record on each line. */
  isJsonLines = false;
  /** Whether the file itself says that it lacks keys. */
  isPartial = false;
  readonly #warnings = new Map<string, { line: number; count: number }>();

  constructor(options: ReadingOptions) {
    this.options = options;
    this.format = options.format;
  }

  /** Records a warning. Equal texts are counted and printed once, so `text` must not quote the file. */
  warn(line: number, text: string): void {
    if (line < this.options.from) return;
    const warning = this.#warnings.get(text) ?? { line, count: 0 };
    warning.count++;
    this.#warnings.set(text, warning);
  }

  /** Records a warning that names a key. Above `leafWarningsMax`, such warnings are only counted. */
  warnOfLeaf(line: number, text: string): void {
    const isTold = this.#warnings.size < leafWarningsMax;
    this.warn(line, isTold ? text : "further leaves will be exported with another type or shape");
  }

  allows(allowance: Allowance): boolean {
    return this.options.allowed?.includes(allowance) === true;
  }

  ignores(field: string): boolean {
    return this.options.ignoredFields?.has(plainName(field)) === true;
  }

  get warnings(): string[] {
    return [...this.#warnings].map(
      ([text, { line, count }]) => `line ${line}${count > 1 ? ` and ${count - 1} more` : ""}: ${text}`,
    );
  }
}

/** The names of fields are compared without letter case, and without the blanks around them. */
export function plainName(name: string): string {
  return name.trim().toLowerCase();
}

/** The remedy for a top-level member that is too large, because the readers hold each such member in memory as a whole. */
export const flatExportAdvice =
  'import a flat file with one record for each key, as "kvraft export" writes it without --nested';

/** A mistake in the file, with the number of its line. */
export class MalformedLine extends KvraftError {
  readonly line: number;

  constructor(line: number, problem: string) {
    super("INVALID_ARGUMENT", `Cannot import line ${line}: ${problem}`);
    this.line = line;
  }
}

/** A mistake in an entry. Whoever calls `read` adds the line. */
export function damaged(problem: string): KvraftError {
  return new KvraftError("INVALID_ARGUMENT", problem);
}

/** The properties that make a document of Spring apply only to some profiles or platforms. */
export const springCondition = /^spring\.(profiles(\[\d+\])?|config\.activate\..+)$/;

/** Stops a file of several documents if one of them is for a profile of Spring. */
export class SpringDocuments {
  readonly #reading: Reading;
  #count = 0;
  #isOpen = false;
  #conditionLine: number | undefined;

  constructor(reading: Reading) {
    this.#reading = reading;
  }

  endDocument(): void {
    this.#isOpen = false;
  }

  /** Throws MalformedLine. */
  addMember(line: number, isCondition: boolean): void {
    if (!this.#isOpen) this.#count++;
    this.#isOpen = true;
    if (isCondition) this.#conditionLine ??= line;
    if (this.#count < 2 || this.#conditionLine === undefined || this.#reading.allows("profiles")) return;
    throw new MalformedLine(
      this.#conditionLine,
      "the document is for a profile of Spring, and would be merged with the others; import each document by " +
        "itself, or give --allow profiles to merge them",
    );
  }
}

export const notUtf8 =
  "found bytes that are not UTF-8 text; name their encoding, as in --encoding windows-1252";
