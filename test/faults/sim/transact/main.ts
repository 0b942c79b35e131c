/**
 * Runs worlds of transactions: RUNS=100 from FROM=1, or SEED=n. With CANARIES=1, it prints as JSON what the checker finds for
 * each deliberate fault.
 */
import { addSwitches } from "../canary-switch.ts";
import { canaries } from "./canaries.ts";

const { SEED, FROM = "1", RUNS = "100", CANARIES } = process.env;
const seeds = SEED ? [Number(SEED)] : Array.from({ length: Number(RUNS) }, (_, at) => Number(FROM) + at);

if (CANARIES) addSwitches(new Map(Object.entries(canaries)));
const { TransactWorld } = await import("./transact-world.ts");

function firstFailure(): { seed: number; message: string } | undefined {
  for (const seed of seeds)
    try {
      const { counts } = new TransactWorld(seed).run();
      if (!CANARIES) console.log(seed, JSON.stringify(counts));
    } catch (error) {
      return { seed, message: error.message };
    }
}

if (CANARIES) {
  const findings = {};
  for (const name of Object.keys(canaries)) {
    globalThis.activeCanary = name;
    findings[name] = firstFailure();
  }
  console.log(JSON.stringify(findings));
} else {
  const failure = firstFailure();
  if (failure !== undefined) console.error(`SEED=${failure.seed}: ${failure.message}`);
  process.exitCode = failure === undefined ? 0 : 1;
}
