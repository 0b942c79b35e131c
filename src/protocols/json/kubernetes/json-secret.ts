/** Reads a Secret of an API server that stores JSON (`--storage-media-type=application/json`). */
import type { FieldTree, FieldValue } from "./field-tree.ts";

const secretKind = /"kind"\s*:\s*"Secret"/;
const secretStart = /^\s*\{\s*("apiVersion"\s*:\s*"v1"\s*,\s*)?"kind"\s*:\s*"Secret"/;
/** All other fields are hidden. So are annotations, because `kubectl apply` copies the data into one. */
const publicFields =
  /^\.(apiVersion|kind|type|immutable|metadata\.(name|namespace|uid|creationTimestamp|labels))(\.|$)/;
const depthMax = 4;

const textOf = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

/** Returns undefined for any other value. A Secret that is corrupt or cut off has only its kind. */
export function jsonSecretOf(value: Uint8Array): Readonly<Record<string, unknown>> | undefined {
  const text = /^\s*\{/.test(textOf(value.subarray(0, 64))) ? textOf(value) : "";
  if (!secretKind.test(text)) return undefined;
  try {
    const object = JSON.parse(text);
    return object.kind === "Secret" ? object : undefined;
  } catch {
    return secretStart.test(text) ? { kind: "Secret", malformed: text } : undefined;
  }
}

/** Returns the fields of a Secret without its secrets. */
export function hiddenSecretTree(fields: object, path = "", depth = 1): FieldTree {
  const shown = (value: unknown, path: string): FieldValue => {
    const isScalar = typeof value !== "object" || value === null;
    if (isScalar) return publicFields.test(path) ? ((value ?? "null") as FieldValue) : "(hidden)";
    return depth < depthMax ? hiddenSecretTree(value, path, depth + 1) : "(hidden)";
  };
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [name, shown(value, `${path}.${name}`)]),
  );
}
