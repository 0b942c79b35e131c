/**
 * Runs the official suite on KvraftLevel, below the folder that the argument names, and prints the result as JSON. It has
 * a process of its own, because the suite leaves hundreds of databases open.
 */
import { KvraftLevel } from "../../src/level/kvraft-level.ts";
import { runOfficialSuite } from "./official-suite.ts";

let count = 0;
const result = await runOfficialSuite((options) => new KvraftLevel(`${process.argv[2]}/${++count}`, options));
console.log(JSON.stringify(result));
