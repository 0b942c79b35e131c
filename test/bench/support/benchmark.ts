import { cleanUp } from "../../support/processes/processes.ts";

/** Runs a benchmark. Then ends its processes and removes its directories, also after an error or a signal. */
export async function runBenchmark(run: () => Promise<void>): Promise<void> {
  process.once("SIGINT", () => cleanUp().then(() => process.exit(130)));
  process.once("SIGTERM", () => cleanUp().then(() => process.exit(143)));
  try {
    await run();
  } finally {
    await cleanUp();
  }
}

/** Returns `result`. If requests have failed, says so and makes the exit status 1. */
export function checked<Result extends { readonly failures: number }>(what: string, result: Result): Result {
  if (result.failures > 0) {
    console.log(`${what}: ${result.failures} requests FAILED`);
    process.exitCode = 1;
  }
  return result;
}
