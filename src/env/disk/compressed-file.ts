import { closeSync, openSync, readSync } from "node:fs";

/** Maps each decompression program to the magic bytes (in hexadecimal) at the start of the files that it unpacks. */
const signatures = {
  gunzip: "1f8b",
  unzstd: "28b52ffd",
  unxz: "fd377a58",
  bunzip2: "425a68",
  unzip: "504b0304",
};

/** Returns the command that unpacks this file, or undefined if the file is not compressed in a common format. */
export function unpackerOf(path: string): string | undefined {
  const start = Buffer.alloc(4);
  const descriptor = openSync(path, "r");
  try {
    readSync(descriptor, start);
  } finally {
    closeSync(descriptor);
  }
  return Object.entries(signatures).find(([, hex]) => start.toString("hex").startsWith(hex))?.[0];
}
