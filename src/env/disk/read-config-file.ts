import { KvraftError } from "../../lib/error.ts";
import { savedText } from "../../lib/saved-text.ts";
import { nodeOs } from "../node-modules.ts";
import { readGivenFile } from "./read-given-file.ts";

/**
 * Returns the text of a configuration file. Throws CONFIG if the file is missing or no text, and passes on the errors of
 * `readGivenFile`.
 */
export function readConfigFile(path: string, bytesMax: number): string {
  const bytes = readGivenFile(path, bytesMax);
  const errorOf = (problem: string): KvraftError =>
    new KvraftError("CONFIG", `Cannot read the configuration "${path}": ${problem}`);
  if (bytes === undefined) throw errorOf("there is no such file");
  return savedText(bytes, errorOf);
}

/** The directory for which `~` stands in a configuration. Empty for a user who has none. */
export function homeDirectory(): string {
  try {
    return (process.platform !== "win32" && process.env["HOME"]) || nodeOs().homedir();
  } catch {
    return "";
  }
}
