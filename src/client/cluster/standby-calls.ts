import { adminCalls } from "../../api/admin-calls.ts";
import type { StandbyAnswers, StandbyRequest } from "../../api/calls/standby.ts";
import { silentLeaderMs } from "../../rpc/wire-limits.ts";
import type { CallOptions } from "../call-options.ts";
import type { LeaderCalls } from "../leader/leader-calls.ts";

const names: Record<StandbyRequest["type"], string> = {
  plan: "plan the promotion",
  promote: "promote the standby",
  force: "promote the standby",
  abort: "abort the promotion",
  detach: "detach the old primary",
  compare: "compare the standby with its source",
  describe: "ask the source",
  fence: "fence the source",
  lift: "lift the fence",
  page: "read the source",
  summary: "ask for the last write",
  probe: "ask a member about the source",
  start: "ask a member about its start",
};
/** The timeout of one attempt, in ms. It is long, because the leader may have to ask the other cluster several times. */
const attemptMs = 20_000;

/** Sends a request about a standby or its source. Each one can be repeated. */
export async function askStandby<Request extends StandbyRequest>(
  calls: LeaderCalls,
  request: Request,
  options: CallOptions = {},
): Promise<StandbyAnswers[Request["type"]]> {
  const answer = await calls.ask(names[request.type], adminCalls.standby, request, options, {
    attemptMs,
    silentMs: silentLeaderMs,
  });
  return answer as StandbyAnswers[Request["type"]];
}
