/**
 * Notices an object that may have moved to another path or key. A merge goes by paths, so it would leave that object's
 * stored data behind, or give it that of another object. A spread leaves no trace of its source, so the values are compared.
 */
import { isContainer, isObject, type Json, partOf } from "../json-values.ts";
import { pathOf } from "./field-tests.ts";
import { canonicalTextOf, isSameJson } from "./output-json.ts";
import { unaskedChange } from "./write-back.ts";

/** A part of a value: as it was stored, as it was read, as the program has given it, and as it will be stored. */
export interface Versions {
  readonly stored?: Json | undefined;
  readonly output?: Json | undefined;
  readonly given?: Json | undefined;
  readonly written?: Json | undefined;
}

export interface KeyWrite {
  readonly key: string;
  /** Only a move that involves a merge counts, because all other puts store what they are given. */
  readonly isMerged: boolean;
  /** Whether the program has moved the stored value to this key, and so has said which object it is. */
  readonly isRenamed?: boolean;
}

/** The keys between which an object may have moved. */
export interface Move {
  readonly from: string;
  readonly to: string;
}

/** An object or an array. The maps have its strings, numbers, booleans and arrays by their paths. */
interface Part extends Versions, KeyWrite {
  readonly place: string;
  readonly before: ReadonlyMap<string, string>;
  readonly after: ReadonlyMap<string, string>;
}

/** Bounds the work if many objects share a value. */
const partsPerValueMax = 8;

export class MovedObjects {
  /** By each value that they have gained. */
  readonly #targets = new Map<string, Part[]>();
  /** By each value that they have lost, or, for a read, that they have. */
  readonly #sources = new Map<string, Part[]>();

  /** Adds a value that was read, and that a later write may have copied. */
  addRead(key: string, stored: Json, output: Json): void {
    const leaves = leavesOf(output);
    const versions = { stored, output, given: output, written: stored };
    const part = { ...versions, key, isMerged: false, place: "", before: leaves, after: leaves };
    index(this.#sources, marksOf(output, leaves, undefined), part);
  }

  /** Adds a put, or without `given` a deletion. Returns a move that it completes. */
  addWrite(write: KeyWrite, whole: Versions): Move | undefined {
    for (const [place, versions] of changedParts(whole, "")) {
      const { output, given } = versions;
      const [before, after] = [leavesOf(output), leavesOf(given)];
      const part = { ...write, ...versions, place, before, after };
      const [gained, lost] = [marksOf(given, after, output, before), marksOf(output, before, given, after)];
      for (const source of find(this.#sources, gained))
        if (isLossyMove(source, part)) return { from: source.key, to: part.key };
      for (const target of find(this.#targets, lost))
        if (isLossyMove(part, target)) return { from: part.key, to: target.key };
      index(this.#targets, gained, part);
      index(this.#sources, lost, part);
    }
    return undefined;
  }
}

/** Whether a put may have moved an object within its value. */
export function hasMovedObject(whole: Versions): boolean {
  if (differenceCountOf(whole.output, whole.given) < 2) return false;
  return new MovedObjects().addWrite({ key: "", isMerged: true }, whole) !== undefined;
}

/** Counts the strings, numbers and booleans that differ. A move changes at least two. */
function differenceCountOf(one: Json | undefined, other: Json | undefined): number {
  if (!isContainer(one) && !isContainer(other)) return one === other ? 0 : 1;
  let count = isContainer(one) === isContainer(other) ? 0 : 1;
  for (const name of namesOf(one, other)) count += differenceCountOf(partOf(one, name), partOf(other, name));
  return count;
}

function* changedParts(versions: Versions, place: string): Generator<[string, Versions]> {
  const { stored, output, given, written } = versions;
  if ((!isContainer(output) && !isContainer(given)) || isSameJson(output, given)) return;
  // An item of an array has no identity, so a changed one is removed, and another is added.
  const isReplaced = !(isObject(output) && isObject(given));
  yield [place, versions];
  for (const name of namesOf(output, given)) {
    const old = { stored: partOf(stored, name), output: partOf(output, name) };
    const next = { given: partOf(given, name), written: partOf(written, name) };
    if (isSameJson(old.output, next.given)) continue;
    for (const part of isReplaced ? [old, next] : [{ ...old, ...next }])
      yield* changedParts(part, pathOf(place, name));
  }
}

function namesOf(...values: (Json | undefined)[]): Set<string> {
  return new Set(values.flatMap((value) => (isContainer(value) ? Object.keys(value) : [])));
}

function leavesOf(
  value: Json | undefined,
  path = "",
  leaves = new Map<string, string>(),
): Map<string, string> {
  if (isObject(value)) for (const name in value) leavesOf(value[name], pathOf(path, name), leaves);
  else if (path !== "") leaves.set(path, textOf(value!));
  else if (Array.isArray(value)) for (const text of value.map(textOf)) leaves.set(text, text);
  return leaves;
}

function textOf(value: Json): string {
  return isContainer(value) ? canonicalTextOf(value) : JSON.stringify(value);
}

/** Returns the texts by which to find `value`, for what it has and `other` lacks. */
function marksOf(
  value: Json | undefined,
  leaves: Part["before"],
  other: Json | undefined,
  otherLeaves?: Part["before"],
): string[] {
  if (!isContainer(value)) return [];
  const marks = [canonicalTextOf(value)];
  for (const [path, text] of leaves) if (otherLeaves?.get(path) !== text) marks.push(`${path}=${text}`);
  if (isObject(value) && !isContainer(other)) marks.push(shapeOf(value));
  return marks;
}

function shapeOf(value: Json | undefined): string {
  return `fields ${[...namesOf(value)].sort()}`;
}

function index(parts: Map<string, Part[]>, marks: readonly string[], part: Part): void {
  for (const mark of marks) parts.set(mark, [part, ...(parts.get(mark) ?? [])].slice(0, partsPerValueMax));
}

function find(parts: ReadonlyMap<string, Part[]>, marks: readonly string[]): Set<Part> {
  return new Set(marks.flatMap((mark) => parts.get(mark) ?? []));
}

function isLossyMove(from: Part, to: Part): boolean {
  if ((from.key === to.key && from.place === to.place) || !(from.isMerged || to.isMerged)) return false;
  return mayHaveMoved(from, to) && isStoredDifferently(from.stored, from.output, to.given, to.written);
}

function mayHaveMoved(from: Part, to: Part): boolean {
  const [isRemoved, isNew] = [!isContainer(from.given), !isContainer(to.output)];
  const taken: string[] = [];
  /** The values that either object keeps, and that tell it from the other. */
  let keptCount = 0;
  for (const [path, text] of to.after) {
    const old = from.before.get(path);
    if (old === text) {
      if (to.before.get(path) !== text) taken.push(path);
    } else if (to.before.get(path) === text || (old !== undefined && old === from.after.get(path)))
      keptCount++;
  }
  if (isRemoved && isNew) return taken.length > 0 || shapeOf(from.output) === shapeOf(to.given);
  const isString = (path: string): boolean => to.after.get(path)!.startsWith('"');
  const moved = taken.filter((path) => from.after.get(path) !== from.before.get(path));
  // A new key with the old values of another is a copy, as in a history, unless the other gets a different object. That
  // keeps no value, or would inherit unknown fields although half of the values have changed, and not only numbers.
  if (isNew && to.place === "") {
    if (taken.length < 2 || taken.length < from.before.size) return false;
    const hasUnknown = [...leavesOf(from.stored).keys()].some((path) => !from.before.has(path));
    return (
      moved.length === taken.length ||
      (hasUnknown && 2 * moved.length >= taken.length && moved.some(isString))
    );
  }
  if (from.given === from.output)
    return !isNew && (isSameJson(from.output, to.given) || taken.filter(isString).length > keptCount);
  if (to.isRenamed && to.place === "") return false;
  if (
    moved.some(
      (path) => isString(path) && to.before.has(path) && from.after.get(path) === to.before.get(path),
    )
  )
    return true;
  // Two counters that both go up, or both go down, pass each other's numbers. No swap or rotation does only that.
  const stepOf = ({ before, after }: Part): number =>
    Number(after.get(moved[0]!)) - Number(before.get(moved[0]!));
  if (moved.length === 1 && stepOf(from) * stepOf(to) > 0) return false;
  return moved.length > 0 && moved.length >= keptCount;
}

/** Whether `written` differs from `stored` at a path where `given` has the output for `stored`. */
function isStoredDifferently(
  stored: Json | undefined,
  output: Json | undefined,
  given: Json | undefined,
  written: Json | undefined,
): boolean {
  if (isSameJson(given, written))
    return stored !== undefined && unaskedChange(stored, output, given) !== undefined;
  if (!isObject(stored) || !isObject(written))
    return isSameJson(output, given) && !isSameJson(stored, written);
  return [...namesOf(stored, written)].some((name) =>
    isStoredDifferently(
      partOf(stored, name),
      partOf(output, name),
      partOf(given, name),
      partOf(written, name),
    ),
  );
}
