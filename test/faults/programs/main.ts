/**
 * `make programs`: runs random programs on the client library against a real cluster. Each program is a process of its
 * own. Meanwhile servers are killed and replaced, and the cluster is replaced by a new one at the same addresses. The
 * runner checks that each promise settles in time, that each outcome is true, that each process ends when its clients
 * are closed, and that it returns its memory.
 *
 *     MINUTES=10       how long to run
 *     SEED=n           the first seed; each seed decides one program and the faults during it [random]
 */
import { cleanUp } from "../../support/processes/processes.ts";
import { runPrograms } from "./run-programs.ts";

const { MINUTES = "10", SEED } = process.env;
const seed = Number(SEED ?? Math.floor(Math.random() * 1_000_000));
console.log(`SEED=${seed}`);
const { problems, summary } = await runPrograms(seed, Number(MINUTES) * 60_000, (line) => console.log(line));
for (const problem of problems) console.log(problem);
console.log(`SEED=${seed}: ${summary}; ${problems.length === 0 ? "all is well" : "FAILED"}`);
await cleanUp();
process.exit(problems.length === 0 ? 0 : 1);
