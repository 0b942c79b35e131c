import type { ClockCommand } from "../../wire/commands/clock.ts";
import { plainResult, type Result } from "../result.ts";
import type { State } from "../state.ts";

export function executeClock(state: State, command: ClockCommand): Result {
  state.wallOffsetMs = command.wallMs - state.clockMs;
  return plainResult("OK", state.revision);
}
