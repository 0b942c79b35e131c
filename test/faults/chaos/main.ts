/**
 * `make chaos` runs real processes of the binary, and kills, pauses and separates them, or fills their disks. Clients
 * work meanwhile. At the end, their history is checked for linearizability. See DESIGN.md.
 *
 * Options in the environment: MINUTES [10], SEED [random], NODES [3], HISTORY (a file for the history, in JSON lines),
 * KVRAFT_BINARY (the binary under test) [dist/kvraft], SECURE=key (secure: true), SECURE=1 (mutual TLS and users),
 * REJOIN=1 (lost directories).
 */
import { writeFileSync } from "node:fs";
import { cleanUp } from "../../support/processes/processes.ts";
import { toJsonLine } from "../history/operation.ts";
import { type ChaosReport, runChaos } from "./chaos-run.ts";

const { MINUTES = "10", SEED, NODES = "3", HISTORY, SECURE, REJOIN } = process.env;
const hasKey = SECURE === "key";
const minutes = readNumber("MINUTES", MINUTES);
const seed = readNumber("SEED", SEED ?? String(Math.floor(Math.random() * 1_000_000_000)));
const nodes = readNumber("NODES", NODES);

if (hasKey && minutes > 50) {
  console.error(
    "Cannot run for more than 50 minutes with SECURE=key: the token of the etcd clients would expire",
  );
  process.exit(2);
}

/** In a run of at least this many minutes, every kind of fault must have had an effect. */
const minutesThatSeeAll = 10;
/** The additional time that a run may take to start, to settle, and to check the history. */
const graceMs = 180_000;

for (const [signal, status] of [
  ["SIGINT", 130],
  ["SIGTERM", 143],
] as const)
  process.on(signal, () => end(status));
setTimeout(
  () => {
    console.log(`FAILED: the run takes ${graceMs / 1000} s longer than it should; SEED=${seed}`);
    end(1);
  },
  minutes * 60_000 + graceMs,
).unref();

console.log(`SEED=${seed}`);
const report = await runChaos({
  seed,
  durationMs: minutes * 60_000,
  nodes,
  isSecure: SECURE === "1",
  hasKey,
  rejoins: REJOIN === "1",
  print: (line) => console.log(line),
}).catch((error: unknown) => {
  console.log(`FAILED to run: ${error instanceof Error ? error.stack : String(error)}`);
});
if (report === undefined) end(1);
else {
  if (HISTORY !== undefined)
    writeFileSync(HISTORY, `${report.recorder.history.map(toJsonLine).join("\n")}\n`);
  tell(report);
  const { idle } = report;
  const isThin = minutes >= minutesThatSeeAll && idle.length > 0;
  if (idle.length > 0) console.log(`faults that did nothing: ${idle.join(", ")}`);
  end(report.problems.length === 0 && !isThin ? 0 : 1);
}

function tell({ problems, directory, summary }: ChaosReport): void {
  for (const problem of problems) console.log(`\n${problem}`);
  if (problems.length > 0) {
    console.log(`\nData directories, logs and history.jsonl are kept in ${directory}`);
    console.log(
      `To repeat: make chaos SEED=${seed} MINUTES=${minutes} NODES=${nodes}${SECURE ? ` SECURE=${SECURE}` : ""}${REJOIN === "1" ? " REJOIN=1" : ""}`,
    );
  }
  console.log(`SEED=${seed}: ${summary}`);
}

function end(status: number): void {
  void cleanUp().finally(() => process.exit(status));
}

function readNumber(name: string, text: string): number {
  const number = Number(text);
  if (text.trim() !== "" && number > 0) return number;
  console.error(`Cannot read ${name}: found "${text}"; wanted a number above 0`);
  process.exit(2);
}
