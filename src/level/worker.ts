/** The program of the thread that flushes and merges for an embedded store. It imports little, so that it starts fast. */
import { serveWorker } from "../env/bun-workers.ts";
import { Upkeep } from "../leveldb/upkeep/upkeep.ts";

serveWorker((env, send) => new Upkeep(env, send));
