/** bun-workers.real.test.ts runs this program. An assertion fails in a worker and must end the process. */
import { BunWorkers } from "../../../src/env/bun-workers.ts";
import type { WorkerOrder } from "./worker-program.ts";

const [where, how] = process.argv.slice(2);
const thread = new BunWorkers(`${import.meta.dir}/worker-program.ts`).start(() => {});
thread.post({ kind: "throw", where: where as "receive" | "work" } satisfies WorkerOrder);
if (how === "waiting") thread.wait(5000);
setTimeout(() => {
  console.log("the program has gone on");
  process.exit(0);
}, 5000);
