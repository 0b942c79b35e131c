import { plainResult, type Result } from "../result.ts";
import type { State } from "../state.ts";

export function executeTest(state: State): Result {
  return plainResult("OK", state.revision);
}
