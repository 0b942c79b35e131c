/**
 * A broken invariant. It is always a bug in kvraft, and never caused by input. No code handles this error, so it
 * ends the process.
 */
export class AssertionError extends Error {
  override readonly name = "AssertionError";
}

/**
 * Throws an AssertionError if the condition is false. Assertions stay enabled in release builds, because a crashed server
 * does less harm than one that continues with wrong data.
 */
export function assert(condition: boolean, why: string): asserts condition {
  if (!condition) throw new AssertionError(why);
}

/**
 * Throws an AssertionError. Call it in the `default:` of a switch over a union type. If the union gets a new
 * variant, the compiler reports each switch that has no case for it.
 */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable variant ${JSON.stringify(value)}`);
}
