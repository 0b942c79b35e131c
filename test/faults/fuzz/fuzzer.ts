import { existsSync, readFileSync } from "node:fs";
import { Prng } from "../../../src/env/prng.ts";
import { type Bytes, toHex } from "../../../src/lib/bytes.ts";
import { allocatedBytesOf } from "./allocation-meter.ts";

/** Code that is fuzzed. Each case takes all random choices from its generator, so that the seed alone repeats it. */
export interface FuzzTarget {
  readonly name: string;
  /** Starts what all cases of a run share. Such a target works in real time, so its cases have no time limit. */
  start?(): Promise<AsyncDisposable>;
  /** Runs one case, and throws when it fails. `note` keeps the input for the message. */
  run(prng: Prng, note: (input: Bytes) => void): void | Promise<void>;
  /** Checks one input. Only targets whose input is just bytes have this function. Their inputs can be saved in `cases/`. */
  readonly check?: (input: Bytes) => void | Promise<void>;
}

/** Makes a target from two functions: one draws an input, and the other one checks it. */
export function bytesTarget(
  name: string,
  draw: (prng: Prng) => Bytes,
  check: (input: Bytes) => void | Promise<void>,
): FuzzTarget {
  return {
    name,
    check,
    run(prng, note) {
      const input = draw(prng);
      note(input);
      return check(input);
    },
  };
}

/** A promise of the code that a case has broken. */
export class Violation extends Error {
  override readonly name = "Violation";
}

/** Which checks a case reaches shows whether its input was accepted. digest-main.ts listens to that. */
export const checks = { reached: (_promise: string): void => {} };

/** Throws a Violation unless the condition holds. */
export function ensure(condition: boolean, promise: string): asserts condition {
  checks.reached(promise);
  if (!condition) throw new Violation(promise);
}

/** Throws a Violation that shows both unless they are deeply equal. */
export function ensureEqual(found: unknown, wanted: unknown, promise: string): void {
  checks.reached(promise);
  if (!Bun.deepEquals(found, wanted, true))
    throw new Violation(`${promise}: found ${Bun.inspect(found)}, wanted ${Bun.inspect(wanted)}`);
}

/** Reading n bytes may allocate at most this multiple of n, and one small buffer. */
const allocationFactor = 16;
const allocationBytesFree = 16 * 1024;

/** Runs code that reads `inputBytes` bytes. Throws a Violation when the code allocates too much memory for this input. */
export function withinMemory(inputBytes: number, run: () => void): void {
  const allowed = allocationFactor * inputBytes + allocationBytesFree;
  // Code that is compiled ahead of time cannot replace a global.
  if (Bun.isStandaloneExecutable) return run();
  const allocated = allocatedBytesOf(run);
  if (allocated > allowed)
    throw new Violation(`${inputBytes} bytes of input allocate at most ${allowed} bytes, found ${allocated}`);
}

/** The end of a run: after a number of cases or after a time, whichever comes first. */
export interface FuzzBounds {
  readonly casesMax?: number;
  readonly secondsMax?: number;
  /** A case that takes longer fails. Tests leave it out, because it depends on the machine. */
  readonly caseMsMax?: number;
}

/** The number of cases in a run of a target. */
export interface FuzzRun {
  readonly cases: number;
  readonly seconds: number;
  readonly slowestMs: number;
}

/** A message shows at most this many bytes of an input. */
const shownBytesMax = 8192;
/** A run with a time limit looks at the clock, and gives the event loop a turn, after this time, in ms. */
const sliceMs = 50;

/**
 * Runs cases with the seeds `seed`, `seed + 1` and so on. Stops at the first case that throws or takes longer than
 * `caseMsMax`. The error shows the seed, the input, and the command that repeats this case.
 */
export async function fuzz(
  target: FuzzTarget,
  seed: number,
  bounds: FuzzBounds,
  begins: (seed: number) => void = () => {},
): Promise<FuzzRun> {
  const { casesMax = Number.POSITIVE_INFINITY, secondsMax = Number.POSITIVE_INFINITY } = bounds;
  await using _ = await target.start?.();
  const startedAt = performance.now();
  let pausedAt = startedAt;
  let slowestMs = 0;
  let cases = 0;
  for (; cases < casesMax; cases++) {
    const now = performance.now();
    if (now - startedAt >= secondsMax * 1000) break;
    if (now - pausedAt > sliceMs) {
      await new Promise((resolve) => setImmediate(resolve));
      pausedAt = performance.now();
    }
    begins(seed + cases);
    slowestMs = Math.max(slowestMs, await runCase(target, seed + cases, bounds.caseMsMax));
  }
  return { cases, seconds: (performance.now() - startedAt) / 1000, slowestMs };
}

/** Runs one case and returns how long it took, in ms. */
async function runCase(target: FuzzTarget, seed: number, caseMsMax = Infinity): Promise<number> {
  let input: Bytes | undefined;
  const timed = async (): Promise<number> => {
    const startedAt = performance.now();
    const ended = target.run(new Prng(seed), (noted) => {
      input = noted;
    });
    if (ended !== undefined) await ended;
    return performance.now() - startedAt;
  };
  try {
    const ms = await timed();
    // The machine may have been busy. So a slow case runs again, and fails only when it is slow again.
    if (ms > caseMsMax && target.start === undefined)
      ensure((await ownMsOf(timed)) <= caseMsMax, `a case takes at most ${caseMsMax} ms`);
    return ms;
  } catch (error) {
    throw new Error(failureText(target.name, seed, input, error), { cause: error });
  }
}

/** Returns how long `run` takes, without the time in which it waits for a free processor. Only Linux tells that time. */
async function ownMsOf(run: () => Promise<unknown>): Promise<number> {
  const path = "/proc/thread-self/schedstat";
  const waitedMs = () => (existsSync(path) ? Number(readFileSync(path, "utf8").split(" ")[1]) / 1e6 : 0);
  const [startedAt, beforeMs] = [performance.now(), waitedMs()];
  await run();
  const lostMs = waitedMs() - beforeMs;
  return performance.now() - startedAt - lostMs;
}

function failureText(name: string, seed: number, input: Bytes | undefined, error: unknown): string {
  const found = error instanceof Error ? `${error.name}: ${error.message}` : String(error);
  const shown = input === undefined ? "none was noted" : toHex(input.subarray(0, shownBytesMax));
  const more = input !== undefined && input.length > shownBytesMax ? `... (${input.length} bytes)` : "";
  return (
    `SEED=${seed} breaks the target ${name}: ${found}\n` +
    `  input:  ${shown}${more}\n` +
    `  replay: SEED=${seed} bun test/faults/fuzz/main.ts ${name} --cases 1`
  );
}
