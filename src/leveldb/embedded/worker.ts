/** The entry point of the worker thread that flushes and compacts an embedded store. It has few imports, to start fast. */
import { serveWorker } from "../../env/bun-workers.ts";
import { Compactor } from "../compaction/compactor.ts";

serveWorker((env, send) => new Compactor(env, send));
