import { isUtf8 } from "../../env/is-utf8.ts";
import { type Bytes, fromUtf8, toHex } from "../../lib/bytes.ts";
import { type FieldTree, fieldTreeText } from "../../protocols/json/kubernetes/field-tree.ts";
import { kubernetesTreeOf } from "../../protocols/json/kubernetes/stored-object.ts";
import type { Call } from "../context.ts";

/** Returns undefined without --decode, and for a value that is not from Kubernetes. */
export function decodedTreeOf(
  { flags }: Call<"decode" | "show-secrets">,
  value: Bytes,
): FieldTree | undefined {
  return flags.has("decode") ? kubernetesTreeOf(value, flags.has("show-secrets")) : undefined;
}

/** Other values stay as they are if they are text, as the JSON of a custom resource is. The rest becomes hex. */
export function decodedTextOf(call: Call<"decode" | "show-secrets">, value: Bytes): string {
  const tree = decodedTreeOf(call, value);
  if (tree !== undefined) return fieldTreeText(tree);
  return isUtf8(value) && !/[^\P{Cc}\n\t]/u.test(fromUtf8(value)) ? fromUtf8(value) : toHex(value);
}
