/**
 * Declares a JSON report once, as a table of fields from which its type and its parser follow. The parsers are tolerant,
 * because the sender may run another version: they drop a field that is unknown or has a wrong type.
 */
import { printable } from "../rpc/printable.ts";

/** A field that may be absent. */
export type Optional<Value> = (json: unknown) => Value | undefined;
/** A field that always has a value. */
export type Present<Value> = (json: unknown) => Value;

type Fields = Readonly<Record<string, Optional<unknown>>>;
type ValueOf<Field> = Field extends Optional<infer Value> ? Exclude<Value, undefined> : never;
type IfOptional<Field, Then, Else> =
  Field extends Present<infer Value> ? (undefined extends Value ? Then : Else) : never;

/** The type of the report that a table of fields declares. */
export type Shape<Table> = {
  readonly [Name in keyof Table as IfOptional<Table[Name], never, Name>]: ValueOf<Table[Name]>;
} & { readonly [Name in keyof Table as IfOptional<Table[Name], Name, never>]?: ValueOf<Table[Name]> };

/** A report as its sender writes it. JSON leaves out a field that is undefined. */
export type Sent<Report> = { readonly [Name in keyof Report]: Report[Name] | undefined };

/** Control characters are replaced, because people read reports in a terminal. */
export const textField: Optional<string> = (json) => (typeof json === "string" ? printable(json) : undefined);
export const numberField: Optional<number> = (json) => (typeof json === "number" ? json : undefined);
export const booleanField: Optional<boolean> = (json) => (typeof json === "boolean" ? json : undefined);
export const flagField: Optional<true> = (json) => (json === true ? true : undefined);

/** A word of a list. A newer sender may use a word that the list lacks. */
export function word<Word extends string>(): Optional<Word> {
  return textField as Optional<Word>;
}

export function knownWord<Word extends string>(...words: Word[]): Optional<Word> {
  return (json) => words.find((each) => each === json);
}

export function list<Value>(item: Optional<Value>): Optional<readonly Value[]> {
  return (json) =>
    Array.isArray(json) ? json.map((each) => item(each)).filter((each) => each !== undefined) : undefined;
}

export function withDefault<Value>(field: Optional<Value>, fallback: Value): Present<Value> {
  return (json) => field(json) ?? fallback;
}

const missing = Symbol();

/** A record that lacks this field counts as absent. */
export function required<Value>(field: Optional<Value>): Present<Value> {
  return withDefault(field, missing as Value);
}

export function record<Report>(
  table: Fields & { readonly [Name in keyof Report]-?: Optional<Report[Name]> },
): Optional<Report> {
  return (json) => {
    if (json === undefined) return undefined;
    const given = new Map(Object.entries(typeof json === "object" ? (json ?? {}) : {}));
    const parsed = Object.entries(table).map(([name, field]) => [name, field(given.get(name))]);
    if (parsed.some(([, value]) => value === missing)) return undefined;
    return Object.fromEntries(parsed.filter(([, value]) => value !== undefined));
  };
}
