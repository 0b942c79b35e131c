/**
 * test := nothing
 *
 * A command for tests. It needs a level that normal servers do not have yet. Tests use it to raise a cluster to a new
 * level. Only tests start servers that support this level. All other servers refuse the command.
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
