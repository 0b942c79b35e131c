import {
  changesRole,
  decodeStandbyAnswer,
  encodeStandbyRequest,
  type StandbyAnswers,
  type StandbyRequest,
} from "../../kv/standby/standby-messages.ts";
import { method } from "../../rpc/method.ts";
import type { LeaderCalls } from "../leader/leader-calls.ts";

const names: Record<StandbyRequest["type"], string> = {
  plan: "plan the promotion",
  promote: "promote the standby",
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
/** The leader may have to ask the other cluster several times. */
const attemptMs = 20_000;
/** A leader that answers no ping for this long has probably been replaced. */
const silentMs = 1_000;

/** Sends a request about a standby or its source. Each one can be repeated. */
export async function askStandby<Request extends StandbyRequest>(
  calls: LeaderCalls,
  request: Request,
  timeoutMs?: number,
  signal?: AbortSignal,
): Promise<StandbyAnswers[Request["type"]]> {
  const { type } = request;
  const { payload } = await calls.call(
    {
      name: names[type],
      method: method.standby,
      attemptMs,
      silentMs,
      ...(changesRole(request) && { isChange: true }),
      write: (body) => encodeStandbyRequest(body, request),
      read: (reader) => decodeStandbyAnswer(reader, type),
    },
    timeoutMs,
    signal,
  );
  return payload as StandbyAnswers[Request["type"]];
}
