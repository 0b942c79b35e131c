import { fromUtf8Strict } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";
import { savedText } from "../lib/saved-text.ts";

/** Decodes the content of a configuration file. Throws a KvraftError (CONFIG) when it is neither UTF-8 nor UTF-16. */
export function configText(content: Uint8Array, path: string): string {
  const errorOf = (problem: string): KvraftError =>
    new KvraftError("CONFIG", `Cannot read the configuration ${JSON.stringify(path)}: ${problem}`);
  if (fromUtf8Strict(content.subarray(0, 15)) === "SQLite format 3")
    throw errorOf("it is a backup or another database; check the order of the arguments");
  return savedText(content, errorOf);
}
