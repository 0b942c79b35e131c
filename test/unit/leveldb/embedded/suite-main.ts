/**
 * Runs the official suite on KvraftLevel, below the directory that the argument names, and prints the result as JSON. It has
 * a process of its own, because the suite leaves hundreds of databases open. It ends at the first failure.
 */
import { KvraftLevel } from "../../../../src/leveldb/embedded/kvraft-level.ts";
import { runOfficialSuite, type SuiteResult } from "./official-suite.ts";

function end(result: SuiteResult): void {
  console.log(JSON.stringify(result));
  process.exit();
}

let count = 0;
end(await runOfficialSuite((options) => new KvraftLevel(`${process.argv[2]}/${++count}`, options), end));
