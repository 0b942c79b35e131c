/** Divides keys into folders as the server does (src/lib/key-separators.ts). */

/** The server's setting `keySeparators`, which comes with the page. */
export const separators = decodeURIComponent(document.getElementById("console")!.dataset["separators"]!);

/** Returns the first of the separators that the key contains. */
const separatorOf = (key: string) => [...separators].find((each) => key.includes(each));

/** Returns the prefixes of a key that end with its separator, the shortest first. */
export function foldersOf(key: string): string[] {
  const separator = separatorOf(key);
  return key.split("").flatMap((char, at) => (char === separator ? key.slice(0, at + 1) : []));
}

/** Returns the longest folder that a prefix begins with, or "". */
export const lastFolderOf = (prefix: string) => foldersOf(prefix).at(-1) ?? "";
