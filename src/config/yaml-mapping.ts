import {
  type Alias,
  type Document,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  type Node,
  Pair,
  parseDocument,
  Scalar,
  visit,
  YAMLMap,
} from "yaml";
import { KvraftError } from "../lib/error.ts";
import { beginsLikeToml } from "../lib/saved-text.ts";
import { abridged, withoutControls } from "../lib/text.ts";
import { GivenSettings, variableOf } from "./given-settings.ts";
import { nearestOf, suggest } from "./suggest.ts";
import { noBreakSpaceIn, yamlProblem } from "./yaml-problems.ts";
import { hasTooManyParts, yamlPartsMax } from "./yaml-size.ts";

/** Where a setting comes from: a line number of the file, or the name of a flag or variable. */
export type SettingSource = number | string;

/**
 * Used instead of a setting's line number when there is no configuration file. Error messages then name the setting's
 * environment variable, such as KVRAFT_DATADIR.
 */
const noFile = "";

/** One error lists at most this many problems. */
const listedMax = 100;

/** An unknown key gets the list of all known ones only up to this number. */
const listedKeysMax = 6;

/** Collects the mistakes found in a configuration, so that one error can list them all. */
export class Problems {
  readonly fileName: string;
  /** Whether a repeated key only causes a warning. */
  readonly lastKeyCounts: boolean;
  /** Whether a key without a value is the usual way to ask for the default, as in etcd's sample file. */
  readonly allowsEmpty: boolean;
  /** What is valid, but probably a mistake. */
  readonly warnings = new Set<string>();
  readonly #found = new Map<string, { line: SettingSource; text: string }>();

  constructor(fileName: string, { lastKeyCounts = false, allowsEmpty = false } = {}) {
    this.allowsEmpty = allowsEmpty;
    this.lastKeyCounts = lastKeyCounts;
    this.fileName = fileName;
  }

  add(line: SettingSource, key: string, found: string, wanted: string): void {
    this.addText(line, `${key === "" ? "" : `${key}: `}found ${found}; wanted ${wanted}`);
  }

  /**
   * Adds a problem with this text. Replaces control characters by `?`, because they could break the message into lines
   * or move the cursor of the terminal.
   */
  addText(line: SettingSource, text: string): void {
    const shown = abridged(text, 5000).replace(/\p{Cc}/gu, "?");
    // A setting on which several sections depend is read more than once.
    this.#found.set(`${line} ${shown}`, { line, text: shown });
  }

  warn(line: SettingSource, text: string): void {
    this.warnings.add(`${this.nameOf(line)}: ${withoutControls(text)}`);
  }

  /** Describes where a setting was given, for a message: `file:line`, or the name of a flag or environment variable. */
  nameOf(line: SettingSource): string {
    return typeof line === "string" ? line : `${this.fileName}:${line}`;
  }

  /**
   * If any problems were recorded, throws one KvraftError (CONFIG) with a line for each. Problems in the file are sorted by
   * line number, and come before those in flags and variables.
   */
  throwIfAny(): void {
    if (this.#found.size === 0) return;
    const rankOf = ({ line }: { line: SettingSource }) =>
      typeof line === "number" ? line : Number.MAX_VALUE;
    const ordered = [...this.#found.values()].sort((a, b) => rankOf(a) - rankOf(b));
    const lines = ordered.slice(0, listedMax).map(({ line, text }) => `${this.nameOf(line)}: ${text}`);
    const more = ordered.length > listedMax ? ` (and ${ordered.length - listedMax} more problems)` : "";
    throw new KvraftError("CONFIG", lines.join("\n") + more);
  }
}

/** A configuration value and where it was set, for error messages: a line of the file, a flag or an environment variable. */
export interface Located {
  /** A string, number, boolean or null. Undefined for a mapping or a list. */
  readonly scalar: unknown;
  /** The value as error messages show it. */
  readonly shown: string;
  readonly line: SettingSource;
  /** The setting's full path, such as `servers[1].port`. */
  readonly key: string;
  readonly node: Node | null;
  /**
   * Set only for list items: the YAML document that contains the list. This may differ from the configuration file, because
   * an environment variable such as KVRAFT_SERVERS can supply a list.
   */
  readonly source?: Source;
}

/**
 * Parses a YAML file whose top level is a mapping. Throws a KvraftError (CONFIG) for anything else. The settings in
 * `given` override the file. `text` is undefined when there is no file.
 */
export function parseMapping(
  text: string | undefined,
  problems: Problems,
  wanted: string,
  given: GivenSettings = new GivenSettings({}),
): Mapping {
  const lines = new LineCounter();
  if (text === undefined) {
    const source = { anchored: new Map(), lines, problems, merged: new Map(), given, place: noFile };
    return new Mapping(source, undefined, "", noFile);
  }
  if (hasTooManyParts(text)) {
    problems.add(1, "", `more than ${yamlPartsMax} words and marks`, wanted);
    problems.throwIfAny();
  }
  const space = noBreakSpaceIn(text);
  if (space !== undefined) {
    problems.addText(space.line, space.problem);
    // The parser would add problems that are only its consequences.
    problems.throwIfAny();
  }
  // Turn off the YAML library's check for duplicate keys. `Mapping` does that check, and gives a better error, which
  // includes the line where the key first occurred.
  const document = parseDocument(text, {
    lineCounter: lines,
    prettyErrors: false,
    uniqueKeys: false,
  });
  if ((document.errors.length > 0 || !isMap(document.contents)) && beginsLikeToml(text)) {
    problems.add(
      1,
      "",
      "TOML, or other lines of name = value",
      wanted.startsWith("YAML") ? wanted : `YAML with ${wanted}`,
    );
    problems.throwIfAny();
  }
  const textLines = text.split("\n");
  for (const error of [...document.errors, ...document.warnings]) {
    const { line, problem } = yamlProblem(textLines, lines.linePos(error.pos[0]).line, error.message);
    problems.addText(line, problem);
  }
  problems.throwIfAny();
  const source: Source = {
    anchored: anchoredNodes(document),
    lines,
    problems,
    merged: new Map(),
    given,
    place: undefined,
  };
  const root = document.contents;
  if (isMap(root)) return new Mapping(source, root, "", 1);
  // Text without a colon is no mistyped setting. It may be a password or a key that was given in the wrong place.
  const isPlainText = isScalar(root) && !String(root.value).includes(":");
  if (root === null) problems.add(1, "", "an empty file", wanted);
  else problems.add(lineOf(source, root, 1), "", isPlainText ? "plain text" : show(root), wanted);
  problems.throwIfAny();
  return new Mapping(source, undefined, "", 1);
}

/** One YAML mapping of the configuration, with overrides from flags and variables. A null value is treated as absent. */
export class Mapping {
  readonly problems: Problems;
  readonly path: string;
  readonly line: SettingSource;
  readonly #source: Source;
  readonly #values = new Map<string, Located>();

  constructor(source: Source, map: YAMLMap | undefined, path: string, line: SettingSource) {
    this.problems = source.problems;
    this.path = path;
    this.line = line;
    this.#source = source;
    if (map !== undefined) this.#read(map);
  }

  /** Empty if it is not known. */
  get homeDir(): string {
    return this.#source.given.homeDir;
  }

  /** The keys that the file has. */
  get keys(): string[] {
    return [...this.#values.keys()];
  }

  has(key: string): boolean {
    return this.get(key) !== undefined;
  }

  /** Whether the file has the key, also with an empty value. */
  isInFile(key: string): boolean {
    return this.#values.has(key);
  }

  /** The value of `key` in the file, also if a flag or a variable overrides it. */
  scalarInFile(key: string): unknown {
    return this.#ofFile(key)?.scalar;
  }

  get(key: string): Located | undefined {
    const located = this.#find(key);
    if (located !== undefined) return this.#recorded(located);
    const empty = this.#withoutValue(key);
    if (empty !== undefined && !this.problems.allowsEmpty)
      this.problems.warn(
        empty.line,
        `${empty.key} has no value, so the default is used; give one, or remove the line`,
      );
    this.#source.given.record(this.pathOf(key), null);
    return undefined;
  }

  /**
   * Records a problem if `key` has no value, although its line or its variable is there, as a template leaves them. An
   * explicit `null` is a decision, and a source that overrides the empty one makes it harmless. `effect` says what the
   * missing value would mean.
   */
  refuseEmpty(key: string, effect: string): void {
    const [path, line] = [this.pathOf(key), this.#withoutValue(key)?.line];
    if (this.#source.given.find(path) !== undefined) return;
    const found = `no value, which would mean ${effect}`;
    if (line !== undefined)
      this.problems.add(line, path, found, "a value, or remove the line if you mean that");
    if (!this.#source.given.isEmpty(path)) return;
    const instead = this.#ofFile(key) === undefined ? found : "no value, which would mean that of the file";
    this.problems.add(variableOf(path), path, instead, "a value, or unset the variable if you mean that");
  }

  /** Like `refuseEmpty`, for a section without any value. That includes `{}`. */
  refuseEmptySection(key: string, effect: string): void {
    const located = this.#ofFile(key);
    if (!isMap(located?.node) || located.node.items.length > 0) this.refuseEmpty(key, effect);
    else
      this.problems.add(
        located.line,
        located.key,
        `no value, which would mean ${effect}`,
        "its settings, or remove the line if you mean that",
      );
  }

  #withoutValue(key: string): Located | undefined {
    const located = this.#values.get(key);
    // A name without a colon, as in `{to: b, keyFile}`, has no node.
    const isEmpty = located?.node === null || (isScalar(located?.node) && located.node.source === "");
    return located?.scalar === null && isEmpty ? located : undefined;
  }

  /** Records the default value (`shown`) of a `key` that is not set, so that `kvraft config show` can print it. */
  recordDefault(key: string, shown: string): void {
    this.#source.given.record(this.pathOf(key), shown || null);
  }

  #recorded(located: Located): Located {
    const { key, scalar, shown, line } = located;
    this.#source.given.record(key, String(scalar ?? shown), this.problems.nameOf(line));
    return located;
  }

  #find(key: string): Located | undefined {
    const path = this.pathOf(key);
    const given = this.#source.given.find(path);
    if (given !== undefined)
      return { scalar: given.text, shown: show(given.text), line: given.from, key: path, node: null };
    return this.#ofFile(key);
  }

  #ofFile(key: string): Located | undefined {
    const located = this.#values.get(key);
    return located?.scalar === null ? undefined : located;
  }

  /**
   * Returns the location that an error message about `key` should name. This is the first of these that exists:
   *
   * - the flag, environment variable or line that sets `key`
   * - the line of this mapping in the configuration file
   * - the name of the environment variable that could set `key`
   */
  lineOf(key: string): SettingSource {
    const path = this.pathOf(key);
    const given = this.#source.given.find(path)?.from;
    return given ?? this.#values.get(key)?.line ?? (this.line === noFile ? variableOf(path) : this.line);
  }

  /** Records a problem for each key that is not in `known`. `otherNames` maps common wrong names to the right ones. */
  allowOnly(known: readonly string[], otherNames: Readonly<Record<string, string>> = {}): void {
    for (const [key, { line }] of this.#values) {
      if (known.includes(key)) continue;
      const near = Object.hasOwn(otherNames, key) ? otherNames[key] : suggest(key, known);
      const isListed = known.length <= listedKeysMax;
      let hint = near === undefined ? "" : ` (did you mean ${near}?)`;
      if (!isListed) hint ||= ` (the nearest are ${nearestOf(key, known, 3).join(", ")})`;
      const place = this.path === "" ? "" : `${this.path}: `;
      const wanted = isListed
        ? `; wanted one of ${known.join(", ")}`
        : '; "kvraft config example" prints all settings';
      this.problems.addText(line, `${place}unknown key ${show(key)}${hint}${wanted}`);
    }
  }

  /**
   * Returns the nested mapping under `key`, or an empty one if the key is absent. If the value is not a mapping, adds an
   * error to `problems` and returns an empty mapping.
   */
  mapping(key: string): Mapping {
    const located = this.#ofFile(key);
    if (located === undefined) {
      const line = this.#values.get(key)?.line ?? this.line;
      return new Mapping(this.#source, undefined, this.pathOf(key), line);
    }
    return (
      this.asMapping(located, "a mapping") ?? new Mapping(this.#source, undefined, located.key, located.line)
    );
  }

  /**
   * If the file gives the section `key` as something other than a mapping, replaces that by what `longFormOf` returns. If
   * that is undefined, records a problem with `wanted`, and treats the section as absent.
   */
  spellOut(key: string, wanted: string, longFormOf: (text: string) => object | undefined): void {
    const located = this.#ofFile(key);
    if (located === undefined || isMap(located.node)) return;
    const values = longFormOf(String(located.scalar ?? ""));
    if (values !== undefined) this.#values.set(key, withMapping(located, values));
    else {
      this.problems.add(located.line, located.key, located.shown, wanted);
      this.#values.delete(key);
    }
  }

  /**
   * Returns the items of the list under `key`. If there is no list, adds an error to `problems` and returns undefined.
   * `wanted` describes the expected value in that error.
   */
  list(key: string, wanted: string): Located[] | undefined {
    const located = this.get(key);
    const source = typeof located?.line === "string" ? this.#sourceOf(located) : this.#source;
    const seq = source === this.#source ? located?.node : source.root;
    if (located !== undefined && isSeq(seq))
      return seq.items.map((item, index) => ({
        ...this.#recorded(locate(source, item as Node | null, `${located.key}[${index}]`, located.line)),
        source,
      }));
    this.problems.add(this.lineOf(key), this.pathOf(key), located?.shown ?? "nothing", wanted);
    return undefined;
  }

  /** Wraps `located` in a `Mapping`. If it is not a YAML mapping, adds an error to `problems` and returns undefined. */
  asMapping(located: Located, wanted: string): Mapping | undefined {
    const { source = this.#source } = located;
    if (isMap(located.node)) return new Mapping(source, located.node, located.key, located.line);
    this.problems.add(located.line, located.key, located.shown, wanted);
    return undefined;
  }

  /** Records a problem with `key`. */
  refuse(key: string, found: string, wanted: string): undefined {
    this.problems.add(this.lineOf(key), this.pathOf(key), found, wanted);
  }

  pathOf(key: string): string {
    return this.path === "" ? key : `${this.path}.${key}`;
  }

  /** Parses the text of a flag or variable as YAML, so that KVRAFT_SERVERS can give a list. */
  #sourceOf({ scalar, line }: Located): Source {
    const { problems, given } = this.#source;
    const lines = new LineCounter();
    const text = hasTooManyParts(String(scalar)) ? "" : String(scalar);
    const document = parseDocument(text, { prettyErrors: false, uniqueKeys: false });
    const root = document.errors.length === 0 ? document.contents : null;
    // If the YAML is invalid, do not collect its anchors (`&name`). Collecting them can be slow: the time grows with the
    // square of the nesting depth.
    const anchored = root === null ? new Map() : anchoredNodes(document);
    return { anchored, merged: new Map(), root, lines, problems, given, place: line };
  }

  #read(map: YAMLMap): void {
    const merged: (Node | null)[] = [];
    for (const { key: keyNode, value } of map.items) {
      const key = isScalar(keyNode) ? String(keyNode.value) : show(keyNode as Node);
      if (key === "<<") {
        merged.push(value as Node | null);
        continue;
      }
      const line = lineOf(this.#source, keyNode as Node, this.line);
      const located = locate(this.#source, value as Node | null, this.pathOf(key), line);
      const first = this.#values.get(key);
      const { lastKeyCounts } = this.problems;
      if (first === undefined || lastKeyCounts) this.#values.set(key, { ...located, line });
      if (first === undefined) continue;
      if (lastKeyCounts)
        this.problems.warn(line, `${this.pathOf(key)} is repeated, so line ${first.line} is ignored`);
      else
        this.problems.add(
          line,
          this.pathOf(key),
          "the key a second time",
          typeof first.line === "number" ? `it once (it stands on line ${first.line})` : "it once",
        );
    }
    for (const node of merged) this.#merge(node);
  }

  /** Implements the YAML merge key (`<<: *anchor`): copies the keys that this mapping lacks from the mapping `node`. */
  #merge(node: Node | null): void {
    const located = locate(this.#source, node, this.pathOf("<<"), lineOf(this.#source, node, this.line));
    const { merged } = this.#source;
    // Cache each mapping that `<<` refers to. Without the cache, the time would be exponential for a file in which each
    // mapping includes the previous one twice.
    const mapping =
      merged.get(located.node) ?? this.asMapping(located, "a mapping, such as the alias of one");
    if (mapping === undefined) return;
    merged.set(located.node, mapping);
    for (const [key, value] of mapping.#values)
      if (!this.#values.has(key)) this.#values.set(key, { ...value, key: this.pathOf(key) });
  }
}

/** Returns `located` with a mapping of `values` in place of its value. */
export function withMapping(located: Located, values: object): Located {
  const node = new YAMLMap();
  for (const [key, value] of Object.entries(values))
    node.items.push(new Pair(new Scalar(key), new Scalar(value)));
  return { ...located, node };
}

/** A parsed YAML document: the configuration file, or the value of a command-line flag or environment variable. */
interface Source {
  /**
   * Maps each YAML anchor name (`&name`) to the values that define it, in file order. A name may be defined several times;
   * an alias (`*name`) refers to the last definition before it.
   */
  readonly anchored: ReadonlyMap<string, readonly Node[]>;
  readonly lines: LineCounter;
  readonly problems: Problems;
  /** A cache of the mappings that the YAML merge key `<<` has included, by their YAML node. */
  readonly merged: Map<Node | null, Mapping>;
  /** The flags and environment variables. They override the values in the file. */
  readonly given: GivenSettings;
  /**
   * Says where this YAML text comes from, for error messages:
   *
   * - For a flag or an environment variable: its name. Error messages show the name instead of a line number.
   * - For the configuration file: undefined.
   * - For the empty source that stands in for a missing configuration file: `noFile`.
   */
  readonly place: SettingSource | undefined;
  /**
   * The result of parsing a flag or environment variable as YAML, for example the list in KVRAFT_SERVERS. Null if parsing
   * failed. Not set for the configuration file.
   */
  readonly root?: unknown;
}

/**
 * Indexes the document's YAML nodes by anchor name (`&name`), in one pass. Resolving aliases through the YAML library
 * instead would walk the document once per alias.
 */
function anchoredNodes(document: Document): Map<string, Node[]> {
  const anchored = new Map<string, Node[]>();
  visit(document, (_, node) => {
    if (!(isScalar(node) || isMap(node) || isSeq(node)) || node.anchor === undefined) return;
    const nodes = anchored.get(node.anchor) ?? [];
    anchored.set(node.anchor, nodes);
    nodes.push(node);
  });
  return anchored;
}

function locate(source: Source, node: Node | null, key: string, lineOfKey: SettingSource): Located {
  const line = lineOf(source, node, lineOfKey);
  const resolved = isAlias(node) ? resolve(source, node) : node;
  const scalar = resolved === null ? null : isScalar(resolved) ? resolved.value : undefined;
  return { scalar, shown: show(resolved), line, key, node: resolved };
}

/**
 * Returns the YAML node that an alias (`*name`) refers to. If the anchor is not defined earlier, or the reference is
 * circular, returns the alias itself, which validation later reports as an error.
 */
function resolve(source: Source, alias: Alias): Node {
  const at = alias.range?.[0] ?? 0;
  const node = source.anchored.get(alias.source)?.findLast(({ range }) => (range?.[0] ?? at) < at);
  return node === undefined || at < (node.range?.[1] ?? at) ? alias : node;
}

function lineOf(source: Source, node: Node | null, otherwise: SettingSource): SettingSource {
  if (source.place !== undefined) return source.place;
  const start = node?.range?.[0];
  return start === undefined ? otherwise : source.lines.linePos(start).line;
}

/** Returns a value as text for messages. A string is in quotes, and is cut after 60 characters. */
export function show(value: unknown): string {
  if (isMap(value)) return "a mapping";
  if (isSeq(value)) return "a list";
  if (isAlias(value)) return `the alias *${value.source} without an earlier anchor`;
  const plain = isScalar(value) ? value.value : value;
  if (plain === null || plain === undefined) return "nothing";
  if (typeof plain !== "string") return String(plain);
  return JSON.stringify(abridged(plain));
}
