import { expiresMsMax, isLeaseId } from "../client/arguments/given-lifetime.ts";
import { jsonValuesMax, measureJson, RequestSize } from "../client/request-size.ts";
import { type Bytes, fromUtf8Strict } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";
import { abridged } from "../lib/text.ts";
import { decodeField, type FieldForm, formOf, formsOf } from "./byte-fields.ts";

export interface ImportedPut {
  readonly type: "put";
  readonly key: Bytes;
  readonly value: Bytes;
  /** When the key expires, in ms since 1970. Undefined when it has no time to live. */
  readonly expires: number | undefined;
  readonly hasLease: boolean;
}

const wanted = 'wanted one JSON object such as {"key":"a","value":"1"}';
/** Up to this length, a line cannot take much memory, and is parsed at once. */
const shortLineBytesMax = 256 * 1024;

const keyForms = formsOf("key");
const valueForms = formsOf("value");

/** Parses one JSON line of `kvraft export`. Throws a KvraftError for a damaged line, and a KVError for a too large one. */
export function parseRecord(line: Bytes): ImportedPut {
  if (line.length > shortLineBytesMax && measureJson(line, "The record") > jsonValuesMax)
    throw damaged(`found more than ${jsonValuesMax} values in the JSON, ${wanted}`);
  const text = fromUtf8Strict(line);
  if (text === undefined) throw damaged(`found bytes that are not UTF-8 text, ${wanted}`);
  const fields = fieldsOf(text);
  const { expires, lease } = fields;
  const [key, value] = [bytesIn(fields, keyForms), bytesIn(fields, valueForms)];
  return {
    type: "put",
    key,
    value,
    expires: timeOf(expires),
    hasLease: typeof lease === "string" && isLeaseId(lease),
  };
}

/** Parses the field `expires` into ms since 1970. Requires a time zone, so that the result is the same on every machine. */
function timeOf(field: unknown): number | undefined {
  if (field === undefined || field === null) return undefined;
  const hasForm = typeof field === "string" && /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/.test(field);
  const timeMs = hasForm ? Date.parse(field) : 0;
  if (timeMs > 0 && timeMs <= expiresMsMax) return timeMs;
  throw damaged('"expires" is not a time after 1970 such as "2030-12-01T00:00:00.000Z"');
}

function fieldsOf(text: string): Readonly<Record<string, unknown>> {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {}
  if (typeof value === "object" && value !== null && !Array.isArray(value))
    return value as Readonly<Record<string, unknown>>;
  throw damaged(`found ${JSON.stringify(abridged(text))}, ${wanted}`);
}

function bytesIn(fields: Readonly<Record<string, unknown>>, forms: readonly FieldForm[]): Bytes {
  const [{ name }] = forms as readonly [FieldForm];
  const form = formOf(forms, fields);
  if (form === undefined) throw damaged(`found no field "${name}", ${wanted}`);
  const text = fields[form.name];
  if (typeof text !== "string" || !text.isWellFormed()) throw damaged(`"${form.name}" is not a text`);
  new RequestSize(`The ${name}`).add(text.length, form.encoding);
  return decodeField(text, form.encoding, name);
}

function damaged(problem: string): KvraftError {
  return new KvraftError("INVALID_ARGUMENT", problem);
}
