/** A part of the store's benchmark: opens the store of another part, as a node does at its start. */
import { realEnv } from "../../../src/env/real-env.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { endPart, partOptions } from "./child.ts";

export interface OpenFigures {
  readonly openMs: number;
  readonly files: number;
}

const { directory, memtableBytesMax } = partOptions();
const env = realEnv();
const beganMs = performance.now();
const db = Store.open(env, directory, { memtableBytesMax });
const openMs = performance.now() - beganMs;
const files = Number(db.getProperty("kvraft.files"));
db.close();
endPart({ openMs, files } satisfies OpenFigures);
