import type { Tables } from "../../../src/env/tables/tables.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";

/** Builds a complete file of blocks. After an error no file is left. */
export function buildRun(tables: Tables, path: string, blocks: Iterable<Bytes>): void {
  const builder = tables.begin(path);
  try {
    for (const block of blocks) builder.add(block);
    builder.finish();
  } catch (error) {
    builder.abandon();
    throw error;
  }
}
