/**
 * Reads what Kubernetes' API server stores. The console uses this directory too, so it imports nothing from outside of it.
 *
 *     object    = "k8s\0", protobuf { 1: { 1: apiVersion, 2: kind }, 2: { 1: metadata, ... } }
 *     encrypted = "k8s:enc:" provider ":" version ":" name of the key ":" ...
 */

import { type FieldNames, fieldNamesOf, type NamedForm } from "./field-names.ts";
import { type FieldTree, type FieldValue, shownWord } from "./field-tree.ts";
import { hiddenSecretTree, jsonSecretOf } from "./json-secret.ts";
import { type WireField, wireFieldsOf } from "./wire-fields.ts";

const magic = "k8s\0";
const encryptedStart = /^k8s:enc:([a-z0-9]+):(v\d+):([ -9;-~]*):/;
/** What lies deeper, or comes after so many fields, stays bytes. That bounds the time for any input. */
const depthMax = 24;
const fieldsMax = 100_000;
const envelopeFieldsMax = 8;
const noBytes = new Uint8Array();
const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

const startOf = (value: Uint8Array, length: number): string =>
  String.fromCharCode(...value.subarray(0, length));

/** Also true for a corrupt Secret, whose bytes are no less secret. */
export function isKubernetesSecret(value: Uint8Array): boolean {
  if (startOf(value, magic.length) !== magic) return jsonSecretOf(value) !== undefined;
  return startOf(value, 24).includes("\x12\x06Secret");
}

/** Returns a line such as "Pod default/web (v1)". It needs only the first few hundred bytes of the value. */
export function kubernetesTitleOf(start: Uint8Array): string | undefined {
  const encrypted = encryptedStart.exec(startOf(start, 256));
  if (encrypted !== null) return `Encrypted by Kubernetes (${encrypted[1]}, key ${encrypted[3]})`;
  if (jsonSecretOf(start) !== undefined) return "Secret (JSON)";
  const envelope = envelopeOf(start);
  if (envelope === undefined) return isKubernetesSecret(start) ? "Secret (malformed)" : undefined;
  const metadata = partOf(envelope.body, 1);
  const path = [3, 1].flatMap((number) => textOf(partOf(metadata, number)) || []).join("/");
  return `${[envelope.kind, path].filter(Boolean).map(shownWord).join(" ")} (${shownWord(envelope.apiVersion)})`;
}

/** Returns undefined if the value is not from Kubernetes, is malformed, or is JSON with nothing to hide. */
export function kubernetesTreeOf(value: Uint8Array, showsSecrets = false): FieldTree | undefined {
  const encrypted = encryptedStart.exec(startOf(value, 256));
  if (encrypted !== null)
    return {
      encrypted: { provider: encrypted[1]!, version: encrypted[2]!, key: encrypted[3]!, bytes: value.length },
    };
  const secret = showsSecrets ? undefined : jsonSecretOf(value);
  if (secret !== undefined) return hiddenSecretTree(secret);
  const hides = !showsSecrets && isKubernetesSecret(value);
  const envelope = envelopeOf(value);
  if (envelope?.isWhole) {
    const { apiVersion, kind, body } = envelope;
    const tree = new TreeReader(hides).message(body, fieldNamesOf(apiVersion, kind), 0);
    if (tree !== undefined) return { apiVersion, kind, ...tree };
  }
  return hides ? { kind: "Secret", malformed: hidden(value) } : undefined;
}

function envelopeOf(
  value: Uint8Array,
): { apiVersion: string; kind: string; body: Uint8Array; isWhole: boolean } | undefined {
  if (startOf(value, magic.length) !== magic) return undefined;
  const message = value.subarray(magic.length);
  const [apiVersion, kind] = [1, 2].map((number) => textOf(partOf(partOf(message, 1), number)));
  if (!apiVersion || !kind) return undefined;
  const body = partOf(message, 2);
  return {
    apiVersion,
    kind,
    body,
    isWhole: body !== noBytes && wireFieldsOf(message, envelopeFieldsMax).isWhole,
  };
}

/** Returns one of the first fields of a message, or what there is of it. */
function partOf(message: Uint8Array, wanted: number): Uint8Array {
  const value = wireFieldsOf(message, envelopeFieldsMax).fields.find(([number]) => number === wanted)?.[1];
  return typeof value === "object" ? value : noBytes;
}

class TreeReader {
  readonly #hides: boolean;
  #fieldsLeft = fieldsMax;

  constructor(hides: boolean) {
    this.#hides = hides;
  }

  message(bytes: Uint8Array, names: FieldNames, depth: number): FieldTree | undefined {
    const { fields, isWhole } = wireFieldsOf(bytes, depth < depthMax ? this.#fieldsLeft : 0);
    this.#fieldsLeft -= fields.length;
    if (!isWhole) return undefined;
    const groups = new Map<number, WireField[1][]>();
    for (const [number, value] of fields) if (!groups.get(number)?.push(value)) groups.set(number, [value]);
    const tree: FieldTree = {};
    for (const [number, values] of groups) {
      const [name, form, isList] = names[number] ?? [];
      if (form === "map" && values.every(isMapEntry)) {
        tree[name!] = this.#map(name!, values);
        continue;
      }
      const items = values.map((value) => {
        if (typeof value === "bigint") return form === "bool" ? value !== 0n : numberOf(value);
        return (
          (name === undefined ? undefined : this.#named(value, form, depth)) ?? this.#guess(value, depth)
        );
      });
      const value = isList || items.length > 1 ? items : items[0]!;
      // Kubernetes also writes the fields that are not set.
      const isUnset = name !== undefined && (value === "" || (name === "generation" && value === 0));
      if (!isUnset) tree[name ?? `field${number}`] = value;
    }
    return tree;
  }

  /** The annotations of a Secret are hidden too, because `kubectl apply` copies the data into one. */
  #map(name: string, entries: readonly Uint8Array[]): FieldTree {
    const show = this.#hides && name !== "labels" ? hidden : textOrHex;
    return Object.fromEntries(entries.map((entry) => [textOrHex(partOf(entry, 1)), show(partOf(entry, 2))]));
  }

  #named(bytes: Uint8Array, form: NamedForm | undefined, depth: number): FieldValue | undefined {
    if (typeof form === "object") return this.message(bytes, form, depth + 1);
    if (form === undefined || bytes.length === 0) return printableTextOf(bytes);
    if (form === "wrapped") return printableTextOf(partOf(bytes, 1)) || undefined;
    const [number, seconds] = wireFieldsOf(bytes, 1).fields[0] ?? [];
    if (form !== "time" || number !== 1 || typeof seconds !== "bigint") return undefined;
    return new Date(Number(seconds) * 1000).toJSON()?.replace(".000", "");
  }

  /** The bytes do not say whether they are a text or a message. A line feed is also the tag of a message's field 1. */
  #guess(bytes: Uint8Array, depth: number): FieldValue {
    if (this.#hides) return hidden(bytes);
    const text = bytes[0] === 0x0a ? undefined : printableTextOf(bytes);
    return text ?? this.message(bytes, {}, depth + 1) ?? textOrHex(bytes);
  }
}

function isMapEntry(value: WireField[1]): value is Uint8Array {
  if (typeof value === "bigint") return false;
  const { fields, isWhole } = wireFieldsOf(value, 2);
  return isWhole && fields.every(([number, part], at) => number === at + 1 && typeof part === "object");
}

function numberOf(value: bigint): number | string {
  return Number.isSafeInteger(Number(value)) ? Number(value) : `${value}`;
}

function hidden({ length }: Uint8Array): string {
  return `(hidden, ${length} bytes)`;
}

function textOf(bytes: Uint8Array): string | undefined {
  try {
    return utf8.decode(bytes);
  } catch {
    return undefined;
  }
}

function printableTextOf(bytes: Uint8Array): string | undefined {
  return bytes.some((byte) => byte < 0x20 && byte !== 0x09 && byte !== 0x0a && byte !== 0x0d)
    ? undefined
    : textOf(bytes);
}

function textOrHex(bytes: Uint8Array): string {
  return textOf(bytes) ?? `0x${Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("")}`;
}
