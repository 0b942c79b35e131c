/** How administrative calls reach what `KeyValues` does not offer. */

import { ServiceError } from "../../../api/service-error.ts";
import type { Request } from "../../../kv/users/permissions.ts";
import type { AsyncCaller } from "../../../service/attempts.ts";
import { clusterLogin } from "../../../wire/users/login.ts";
import type { GrpcCall } from "../call.ts";

/** Rejects unless the caller may make this request, according to this member's copy of the users. */
export async function permit(call: GrpcCall, request: Request): Promise<void> {
  const { authorizer } = call.host.services.requireMember();
  if (authorizer.isJoining) await call.db.catchUp(call, "own cluster");
  const problem = authorizer.refusalOf(call, request);
  if (problem !== undefined) throw new ServiceError(problem.status, problem.text);
}

/** Returns a caller with the server's own permissions, for work that the method has already authorized by its own rule. */
export function asServer(call: GrpcCall): AsyncCaller {
  return {
    source: call.source,
    login: clusterLogin,
    timeoutMs: call.timeoutMs,
    get isGone() {
      return call.isGone;
    },
  };
}

/**
 * The leader answers a change before this member has applied it, and the client's next call may depend on it here.
 * The change is done also if this wait fails.
 */
export async function awaitApplied(call: GrpcCall): Promise<void> {
  const caller = { ...asServer(call), timeoutMs: Math.min(call.timeoutMs / 2, appliedMsMax) };
  await call.db.catchUp(caller, "own cluster").catch((error: unknown) => {
    if (!(error instanceof ServiceError)) throw error;
  });
}

const appliedMsMax = 2_000;
