/**
 * Tests use the `test` command to simulate an upgrade. The command needs a feature level that no release supports yet, so
 * normal servers refuse it. The body of the command is empty.
 */
import { CommandHead } from "../command-head.ts";

/**
 * A command that does nothing. It needs the feature level `testLevel`, which only test servers support. Tests use it to
 * check upgrades to a future feature level.
 */
export class TestCommand extends CommandHead {
  readonly type = "test";
}
