import { fromUtf8Strict } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { readGivenFile } from "./read-given-file.ts";

/**
 * Returns the text of a configuration file. Throws CONFIG if the file is missing or not UTF-8, and passes on the errors of
 * `readGivenFile`.
 */
export function readConfigFile(path: string, bytesMax: number): string {
  const bytes = readGivenFile(path, bytesMax);
  const text = bytes && fromUtf8Strict(bytes);
  if (text !== undefined) return text;
  const problem = bytes === undefined ? "there is no such file" : "it is not UTF-8";
  throw new KvraftError("CONFIG", `Cannot read the configuration "${path}": ${problem}`);
}
