/** A record is one key with named fields: a JSON object, an item of a YAML list, or a row of a table. */
import { isLeaseId } from "../../client/arguments/given-lifetime.ts";
import { RequestSize } from "../../client/request-size.ts";
import { ttlMsMax, ttlMsMin } from "../../kv/state-limits.ts";
import { fromBase64 } from "../../lib/base64.ts";
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import { decodeField, type FieldForm, formOf, formsOf } from "../../protocols/json/byte-fields.ts";
import { durationWithUnit } from "../args.ts";
import { damaged, type ImportedPut, type Reading } from "./reading.ts";
import { timeOf } from "./time.ts";

export type Fields = Readonly<Record<string, unknown>>;

export const wantedRecord = 'wanted one JSON object such as {"key":"a","value":"1"}';

const keyForms = formsOf("key");
const valueForms = formsOf("value");
const fieldNames = new Map(
  [...[...keyForms, ...valueForms].map(({ name }) => name), "expires", "ttl", "ttlMs", "lease"].map(
    (name) => [name.toLowerCase(), name],
  ),
);

/** Returns the field that a name or a header means, in any letter case. */
export function fieldNamed(name: string): string | undefined {
  return fieldNames.get(name.trim().toLowerCase());
}

export function isExportedField(name: string): boolean {
  return fieldNamed(name) !== undefined || ["created", "modified", "count"].includes(name);
}

export const isKeyField = (name: string): boolean => keyForms.some((form) => form.name === fieldNamed(name));
export const isValueField = (name: string): boolean =>
  valueForms.some((form) => form.name === fieldNamed(name));

/** The records of programs that write base64 without saying so. etcd leaves out an empty value. */
const foreignRecords = [
  {
    format: "etcd",
    needed: ["key", "create_revision", "mod_revision"],
    optional: ["value", "version", "lease"],
  },
  { format: "consul", needed: ["key", "flags", "value"], optional: ["namespace", "partition"] },
  {
    format: "consul",
    needed: ["Key", "Flags", "Value"],
    optional: ["LockIndex", "CreateIndex", "ModifyIndex", "Session", "Namespace", "Partition"],
  },
] as const;

/** Returns the program whose records have these fields, and whether there are no others. */
export function originOf(fields: Fields): { format: "etcd" | "consul"; isExact: boolean } | undefined {
  const found = foreignRecords.find(({ needed }) => needed.every((name) => name in fields));
  if (found === undefined) return undefined;
  const known: readonly string[] = [...found.needed, ...found.optional];
  return { format: found.format, isExact: Object.keys(fields).every((name) => known.includes(name)) };
}

/**
 * Converts a JSON record of kvraft, etcd or Consul into a put. An ambiguous record counts as kvraft's only with `isLine`
 * (one record per line), where any extra fields are allowed. `textOf` gives the JSON text of a field that is no string.
 */
export function putOfAny(
  fields: Fields,
  reading: Reading,
  line: number,
  isLine: boolean,
  textOf: (name: string) => string,
): ImportedPut {
  const origin = originOf(fields);
  const named = reading.options.format;
  const isFree = named === undefined || named === "yaml";
  const format = isFree && origin?.isExact ? origin.format : named;
  if (format === "etcd" || format === "consul") {
    reading.format ??= format;
    return foreignPut(fields, format, reading, line);
  }
  if (origin !== undefined && named !== "kvraft") {
    const warning = `the record has fields of ${origin.format}, which writes base64`;
    if (named === undefined && !isLine && reading.format !== "yaml")
      throw damaged(
        `${warning}, and others; give --format ${origin.format} to decode it, or --format kvraft`,
      );
    reading.warn(line, `${warning}, but is stored as it is written; --format ${origin.format} decodes it`);
  }
  reading.format ??= isLine ? "kvraft" : "json";
  return importedPutOf(fields, reading, line, textOf);
}

export function importedPutOf(
  given: Fields,
  reading: Reading,
  line: number,
  textOf = (name: string) => String(given[name]),
): ImportedPut {
  const isExact = [keyForms, valueForms].every((forms) => forms.some(({ name }) => name in given));
  const names = new Map(isExact ? [] : Object.keys(given).map((name) => [fieldNamed(name) ?? name, name]));
  const fields = isExact
    ? given
    : Object.fromEntries([...names].map(([field, name]) => [field, given[name]]));
  const textIn = (field: string) => textOf(names.get(field) ?? field);
  const [key, value] = [bytesIn(fields, keyForms, textIn), bytesIn(fields, valueForms, textIn)];
  const { expires: time, ttl, lease } = fields;
  const expires = timeOf(time, reading.options);
  const ttlMs = ttlOf(ttl, expires !== undefined, reading, line);
  if (ttlMs === undefined && expires === undefined)
    for (const name in fields)
      if (
        name !== "ttl" &&
        /^(ttl_?(ms|s|sec|seconds)?|expiry|expires?_?(at|in)?)$/i.test(name) &&
        fields[name]
      )
        reading.warn(
          line,
          `the field "${name}" is ignored, so the key does not expire; wanted "ttl" or "expires"`,
        );
  return { type: "put", key, value, expires, ttlMs, hasLease: typeof lease === "string" && isLeaseId(lease) };
}

function ttlOf(field: unknown, hasExpires: boolean, reading: Reading, line: number): number | undefined {
  if (field === undefined || field === null || field === "") return undefined;
  const ttlMs = (typeof field === "string" && durationWithUnit(field.trim())) || 0;
  if (hasExpires) reading.warn(line, '"ttl" is ignored, because the key also has "expires"');
  else if (ttlMs >= ttlMsMin && ttlMs <= ttlMsMax) return ttlMs;
  else
    reading.warn(
      line,
      '"ttl" is ignored, so the key does not expire; wanted 10ms to 10 years with a unit, such as "30s"',
    );
  return undefined;
}

function bytesIn(fields: Fields, forms: readonly FieldForm[], textOf: (name: string) => string): Bytes {
  const [{ name }] = forms as readonly [FieldForm];
  const form = formOf(forms, fields);
  if (form === undefined) throw damaged(`found no field "${name}", ${wantedRecord}`);
  const field = fields[form.name];
  if (field instanceof Uint8Array) return field;
  const isJson =
    typeof field !== "string" &&
    (form.name === "value" || (form.name === "key" && typeof field === "number"));
  return textBytes(isJson ? textOf(form.name) : field, name, form);
}

/** Returns the bytes of a key or a value. Throws a KVError if no request can hold them. */
export function textBytes(
  text: unknown,
  what: string,
  form: FieldForm = { name: what, encoding: "bytes" },
): Bytes {
  if (typeof text !== "string" || !text.isWellFormed()) throw damaged(`"${form.name}" is not a text`);
  new RequestSize(`The ${what}`).add(text.length, form.encoding);
  return decodeField(text, form.encoding, what);
}

const noValues = "no record has a value, so all values are empty; export without --keys-only";

function foreignPut(fields: Fields, format: "etcd" | "consul", reading: Reading, line: number): ImportedPut {
  const { Key, Value, Flags, Session, key = Key, value = Value, flags = Flags, lease = Session } = fields;
  const decode = (text: unknown, name: string) => {
    const bytes = typeof text === "string" ? fromBase64(text) : undefined;
    if (bytes !== undefined) return bytes;
    throw damaged(
      `"${name}" is not base64, as ${format} writes it; --format kvraft stores it as it is written`,
    );
  };
  if (format === "etcd" && value === undefined) reading.warn(line, noValues);
  else reading.withdraw(noValues);
  if (Number(flags ?? 0) !== 0)
    reading.warn(line, 'the field "flags" is ignored, because keys of kvraft have none');
  return {
    type: "put",
    key: format === "etcd" ? decode(key, "key") : textBytes(key, "key"),
    value: value === undefined || value === null ? emptyBytes : decode(value, "value"),
    hasLease: Boolean(lease) && lease !== "0",
  };
}
