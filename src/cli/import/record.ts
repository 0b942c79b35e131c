/** A record is one key with named fields: a JSON object, an item of a YAML list, or a row of a table. */
import { isLeaseId } from "../../client/arguments/given-lifetime.ts";
import { RequestSize } from "../../client/request-size.ts";
import { fromBase64 } from "../../lib/base64.ts";
import { type Bytes, emptyBytes, fromUtf8Strict, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { abridged } from "../../lib/text.ts";
import { decodeField, type FieldForm, formOf, formsOf } from "../../protocols/json/byte-fields.ts";
import { ttlMsMax, ttlMsMin } from "../../wire/state-limits.ts";
import { durationWithUnit } from "../args.ts";
import { jsonText } from "../output/output.ts";
import { quoteWord } from "../output/quoting.ts";
import { damaged, type ImportedPut, plainName, type Reading } from "./reading.ts";
import { timeOf } from "./time.ts";

export type Fields = Readonly<Record<string, unknown>>;

export const wantedRecord = 'wanted one JSON object such as {"key":"a","value":"1"}';

const keyForms = formsOf("key");
const valueForms = formsOf("value");
const fieldNames = new Map(
  [...[...keyForms, ...valueForms].map(({ name }) => name), "expires", "ttl", "lease"].map((name) => [
    name.toLowerCase(),
    name,
  ]),
);

/** Returns the field that a name or a header means, in any letter case. */
export function fieldNamed(name: string): string | undefined {
  return fieldNames.get(name) ?? fieldNames.get(plainName(name));
}

/** What kvraft writes about the past of a key or the age of an answer. A watch and a history write the longer list. */
const exportedFields = ["created", "modified", "count", "ageMs"];
const eventFields = [...exportedFields, "type", "revision", "previous", "time", "user"];

/** Other programs have such names too, so they count only beside a revision, or in the answer of `get --default`. */
function ownFieldsOf(fields: Fields): readonly string[] {
  if (fields["isDefault"] === true) return ["isDefault", "ageMs"];
  if (!/^\d+$/.test(String(fields["modified"]))) return [];
  return fields["type"] === "put" && "revision" in fields ? eventFields : exportedFields;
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

type Origin = (typeof foreignRecords)[number];

/** Returns the program whose records have these fields, perhaps among others. */
export function originOf(fields: Fields): Origin | undefined {
  return foreignRecords.find(({ needed }) => needed.every((name) => name in fields));
}

const fieldsOf = ({ needed, optional }: Origin): readonly string[] => [...needed, ...optional];

export const mayBeConsul =
  "the values look like base64, as in a file of Consul; give --format consul to decode them, or --format kvraft to " +
  "store them as they are written";

/**
 * Returns what the value of a record without Consul's `flags` is as base64. Short words such as "true" are valid base64
 * too, but do not decode to text.
 */
export function base64KindOf(fields: Fields): "text" | "bytes" | undefined {
  if (ownFieldsOf(fields).length > 0) return undefined;
  const value = fields["value"] ?? fields["Value"] ?? "";
  const bytes = typeof value === "string" ? fromBase64(value) : undefined;
  if (bytes === undefined) return undefined;
  return /^(\P{Cc}|\s)+$/u.test(fromUtf8Strict(bytes.subarray(0, 1024)) ?? "") ? "text" : "bytes";
}

/**
 * Converts a JSON record of kvraft, etcd or Consul into a put. `isLine` says that the input has one record per line.
 * `textOf` gives the JSON text of a field that is no string.
 */
export function putOfAny(
  fields: Fields,
  reading: Reading,
  isLine: boolean,
  textOf: (name: string) => string,
): ImportedPut {
  const origin = originOf(fields);
  const named = reading.options.format;
  const isFree = named === undefined || named === "yaml";
  const format = isFree ? origin?.format : named;
  if (format === "etcd" || format === "consul") {
    reading.format ??= format;
    return foreignPut(fields, format, reading);
  }
  if (origin !== undefined && named !== "kvraft")
    throw damaged(
      `the record has the fields of ${origin.format}, which writes base64; give --format ${origin.format} to decode ` +
        "it, or --format kvraft to store it as it is written",
    );
  if (reading.format === "consul" && !isLine) throw damaged(mayBeConsul);
  reading.format ??= isLine ? "kvraft" : "json";
  if (origin !== undefined) checkFlags(fields, reading);
  return importedPutOf(fields, reading, textOf, origin && fieldsOf(origin));
}

/** `needless` names the fields that the format has, and that are no part of a put. */
export function importedPutOf(
  given: Fields,
  reading: Reading,
  textOf = (name: string) => String(given[name]),
  needless: readonly string[] = ownFieldsOf(given),
): ImportedPut {
  const fields: Record<string, unknown> = {};
  const names: Record<string, string> = {};
  let dropped: string | undefined;
  for (const name of Object.keys(given)) {
    if (reading.ignores(name)) continue;
    const field = fieldNamed(name);
    if (field === undefined) dropped ??= needless.includes(name) || isEmpty(given[name]) ? undefined : name;
    else if (field in fields) throw damaged(`found the fields "${names[field]}" and "${name}"; remove one`);
    else {
      fields[field] = given[name];
      names[field] = name;
    }
  }
  const textIn = (field: string) => textOf(names[field]!);
  const [key, value] = [bytesIn(fields, keyForms, textIn), bytesIn(fields, valueForms, textIn)];
  if (dropped !== undefined) throw new DroppedField(dropped);
  const expires = timeOf(fields["expires"], reading.options);
  return {
    type: "put",
    key,
    value,
    expires,
    ttlMs: ttlOf(fields["ttl"], expires),
    hasLease: hasLease(fields["lease"]),
  };
}

function isEmpty(field: unknown): boolean {
  return field === undefined || field === null || field === "";
}

function ignoring(name: string): string {
  return `--ignore-field ${abridged(quoteWord(toUtf8(name)), 100)}`;
}

export class DroppedField extends KvraftError {
  constructor(name: string) {
    super(
      "INVALID_ARGUMENT",
      `the field ${jsonText(abridged(name))} would be lost; give ${ignoring(name)} to leave it out. An expiry needs the ` +
        'field "ttl", such as "30s", or "expires"',
    );
  }
}

function ttlOf(field: unknown, expires: number | undefined): number | undefined {
  if (isEmpty(field)) return undefined;
  if (expires !== undefined)
    throw damaged(`the key has both "ttl" and "expires"; give ${ignoring("ttl")} or ${ignoring("expires")}`);
  const ttlMs = (typeof field === "string" && durationWithUnit(field.trim())) || 0;
  if (ttlMs >= ttlMsMin && ttlMs <= ttlMsMax) return ttlMs;
  throw damaged(
    `"ttl" must be 10ms to 10 years with a unit, such as "30s"; correct it, or give ` +
      `${ignoring("ttl")} for keys that never expire`,
  );
}

function hasLease(field: unknown): boolean {
  if (isEmpty(field) || /^0+$/.test(String(field))) return false;
  if (typeof field === "string" && isLeaseId(field)) return true;
  throw damaged(`"lease" is not the id of a lease; give ${ignoring("lease")} to store the key without one`);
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

/** Keys of kvraft have no flags, which Consul's clients use for the type of a value. */
function checkFlags(fields: Fields, reading: Reading): void {
  if (Number(fields["flags"] ?? fields["Flags"] ?? 0) !== 0 && !reading.ignores("flags"))
    throw damaged(`keys of kvraft have no "flags"; give ${ignoring("flags")} to leave them out`);
}

const foreignFields = Object.fromEntries(
  Object.entries(Object.groupBy(foreignRecords, ({ format }) => format)).map(([format, origins]) => [
    format,
    origins.flatMap(fieldsOf),
  ]),
);

function foreignPut(fields: Fields, format: "etcd" | "consul", reading: Reading): ImportedPut {
  const { Key, Value, Session, key = Key, value = Value, lease = Session } = fields;
  const decode = (text: unknown, name: string) => {
    const bytes = typeof text === "string" ? fromBase64(text) : undefined;
    if (bytes !== undefined) return bytes;
    throw damaged(
      `"${name}" is not base64, as ${format} writes it; --format kvraft stores it as it is written`,
    );
  };
  const dropped = Object.keys(fields).find(
    (name) => !foreignFields[format]!.includes(name) && !isEmpty(fields[name]) && !reading.ignores(name),
  );
  if (dropped !== undefined)
    throw damaged(
      `the field ${jsonText(abridged(dropped))} is no part of a record of ${format}, and would be lost; give ` +
        `${ignoring(dropped)} to leave it out, or --format kvraft if the record is not in base64`,
    );
  checkFlags(fields, reading);
  return {
    type: "put",
    key: format === "etcd" ? decode(key, "key") : textBytes(key, "key"),
    value: value === undefined || value === null ? emptyBytes : decode(value, "value"),
    hasLease: Boolean(lease) && lease !== "0" && !reading.ignores(format === "etcd" ? "lease" : "session"),
    lacksValue: value === undefined,
  };
}
