/** A row of the table in settings.ts, and how a section's rows become values and a type. */
import {
  readBoolean,
  readDuration,
  readItems,
  readPath,
  readScalar,
  readSize,
  readWhole,
  readWord,
} from "./scalars.ts";
import { formatDuration, formatSize } from "./units.ts";
import type { Mapping } from "./yaml-mapping.ts";

/** Reads a key that is given. If its value is wrong, records a problem and returns undefined. */
export interface SettingReader<T, Suffix extends string = ""> {
  read(from: Mapping, key: string): T | undefined;
  format?(value: T): string;
  /** The name of the field in the configuration is the key with this suffix. */
  readonly suffix: Suffix;
}

export interface Setting {
  /** A section has `keys` instead. A row with neither depends on other settings, so the code of its section reads it. */
  readonly is?: SettingReader<unknown, string>;
  readonly keys?: SettingRows;
  /** A right value of a section, for the error about a wrong shape. */
  readonly example?: string;
  /** A default that the configuration lacks unless it is given. Its users fall back to this row, unless it means "off". */
  readonly default?: unknown;
  /** A default that is filled into the configuration. */
  readonly preset?: unknown;
  /** The default in words, if it is no fixed value. */
  readonly unset?: string;
  /**
   * Marks a setting that chooses the cluster, a login, a path, a protection or what is retained, and says what it means to
   * lack it. An empty value is then refused.
   */
  readonly without?: string;
  /** Whether SIGHUP applies a change. Any other change is logged, and waits for a restart. */
  readonly isLive?: true;
  /** The first release that knows the setting, unless all supported ones do. An earlier one refuses it after a rollback. */
  readonly since?: string;
  /** Wrong names for which an error suggests this one. */
  readonly mistakes?: readonly string[];
  /** The fields of the configuration that hold the setting, if their names do not follow from the key. */
  readonly fields?: readonly string[];
  readonly about: string;
}

export type SettingRows = Readonly<Record<string, Setting>>;

type Field<Key, Row> = Row extends { is: { suffix: infer Suffix extends string } }
  ? `${Key & string}${Suffix}`
  : never;
type Value<Row> = Row extends { is: { read(...given: never): infer T } } ? NonNullable<T> : never;

/** The fields that the rows with a reader give. */
export type SettingValues<Rows> = {
  readonly [Key in keyof Rows as Rows[Key] extends { preset: unknown }
    ? Field<Key, Rows[Key]>
    : never]: Value<Rows[Key]>;
} & {
  readonly [Key in keyof Rows as Rows[Key] extends { preset: unknown }
    ? never
    : Field<Key, Rows[Key]>]?: Value<Rows[Key]>;
};

export function fieldOfSetting(key: string, { is }: Setting): string {
  return key + (is?.suffix ?? "");
}

export function formatSetting({ is }: Setting, value: unknown): string {
  return is?.format?.(value) ?? String(value);
}

export function presetsOf<Rows extends SettingRows>(rows: Rows): SettingValues<Rows> {
  const preset = Object.entries(rows).filter(([, row]) => row.preset !== undefined);
  return Object.fromEntries(
    preset.map(([key, row]) => [fieldOfSetting(key, row), row.preset]),
  ) as SettingValues<Rows>;
}

/** The fields of the rows that have a `default`. */
export type DefaultValues<Rows> = {
  readonly [Key in keyof Rows as Rows[Key] extends { default: unknown }
    ? Field<Key, Rows[Key]>
    : never]: Value<Rows[Key]>;
};

export function defaultsOf<Rows extends SettingRows>(rows: Rows): DefaultValues<Rows> {
  const fixed = Object.entries(rows).filter(([, row]) => row.default !== undefined);
  return Object.fromEntries(
    fixed.map(([key, row]) => [fieldOfSetting(key, row), row.default]),
  ) as DefaultValues<Rows>;
}

/** Refuses unknown keys, and returns whether any known one is given. */
export function checkSection(from: Mapping, rows: SettingRows): boolean {
  const mistakes = Object.entries(rows).flatMap(([key, row]) =>
    (row.mistakes ?? []).map((name) => [name, key]),
  );
  // A key that has lost its indentation belongs to the first section that has it.
  const nested = Object.entries(rows).flatMap(([key, row]) =>
    Object.keys(row.keys ?? {}).map((name) => [name, `${name} in the section ${key}`]),
  );
  from.allowOnly(Object.keys(rows), Object.fromEntries([...nested.reverse(), ...mistakes]));
  return Object.entries(rows).filter(([key, row]) => row.keys === undefined && from.has(key)).length > 0;
}

/**
 * Reads the rows that have a reader. `presets` replaces those of the rows. A wrong value is missing in the result, whatever
 * the type says. A given value always stays, also if it equals the default.
 */
export function readSection<Rows extends SettingRows>(
  from: Mapping,
  rows: Rows,
  presets: object = presetsOf(rows),
): SettingValues<Rows> {
  checkSection(from, rows);
  const values: Record<string, unknown> = {};
  for (const [key, row] of Object.entries(rows)) {
    if (row.is === undefined) continue;
    const field = fieldOfSetting(key, row);
    const value: unknown = from.has(key) ? row.is.read(from, key) : Reflect.get(presets, field);
    if (!from.has(key) && (value ?? row.default) !== undefined)
      from.recordDefault(key, formatSetting(row, value ?? row.default));
    if (value !== undefined) values[field] = value;
  }
  return values as SettingValues<Rows>;
}

function by<T>(read: SettingReader<T>["read"]): SettingReader<T> {
  return { read, suffix: "" };
}

function inMs<T>(read: SettingReader<T>["read"]): SettingReader<T, "Ms"> {
  return { read, format: (ms) => formatDuration(Number(ms)), suffix: "Ms" };
}

/** The readers that rows choose from. */
export const settingReaders = {
  by,
  inMs,
  flag: by((from, key) => readBoolean(from, key, false)),
  path: by((from, key) => readPath(from, key, "")),
  whole: (min: number, max: number) => ({
    min,
    max,
    ...by((from, key) => readWhole(from, key, { min, max })),
  }),
  size: (min: number, max: number) => ({
    min,
    max,
    ...by((from, key) => readSize(from, key, { min, max }, 0)),
    format: formatSize,
  }),
  duration: (min: number, max: number) => ({
    min,
    max,
    ...inMs((from, key) => readDuration(from, key, { min, max }, 0)),
  }),
  word: <const T extends string>(words: readonly T[], otherWords?: Record<string, T>) =>
    by((from, key) => readWord(from, key, words, words[0]!, otherWords)),
  list: <T>(wanted: string, parse: (text: string) => T | undefined) =>
    by<readonly T[]>((from, key) => readItems(from, key, wanted, parse)),
  scalar: <T>(wanted: string, parse: (scalar: unknown) => T | undefined) =>
    by((from, key) => readScalar(from, key, wanted, undefined, ({ scalar }) => parse(scalar))),
};
