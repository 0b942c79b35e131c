import type { CallOptions } from "../client/call-options.ts";
import type { Settings } from "./context.ts";
import { failedOutcomeOf } from "./exit-status.ts";

const timeoutMsMax = 2_000;

/** Sends requests that only serve a hint or a warning. They have a short timeout, and their failure gives undefined. */
export async function askForHint<Answer>(
  { timeoutMs = timeoutMsMax }: Settings,
  ask: (options: CallOptions) => Promise<Answer>,
): Promise<Answer | undefined> {
  try {
    return await ask({ timeoutMs: Math.min(timeoutMs, timeoutMsMax) });
  } catch (error) {
    if (failedOutcomeOf(error) === undefined) throw error;
    return undefined;
  }
}
