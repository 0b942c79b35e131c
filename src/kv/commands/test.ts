/**
 * The `test` command has an empty body. It needs a feature level above the highest real one, so that tests can rehearse an
 * upgrade to a future level. Normal servers refuse the command.
 */
import { CommandHead } from "../command-head.ts";
import { plainResult, type Result } from "../result.ts";
import type { State } from "../state.ts";

/** A no-op that needs `testLevel`. Tests use it to check upgrades to a future feature level. */
export class TestCommand extends CommandHead {
  readonly type = "test";
}

export function executeTest(state: State): Result {
  return plainResult("OK", state.revision);
}
