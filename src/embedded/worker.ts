/** The entry point of the worker thread that flushes and compacts an embedded store. It has few imports, to start fast. */
import { serveWorker } from "../env/bun-workers.ts";
import { Upkeep } from "../leveldb/upkeep/upkeep.ts";

serveWorker((env, send) => new Upkeep(env, send));
