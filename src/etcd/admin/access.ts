/** How administrative calls reach what `KeyValues` does not offer. */

import { clientEndsOf, KVClient } from "../../client/kv-client.ts";
import { clusterLogin } from "../../kv/users/login.ts";
import type { Request } from "../../kv/users/permissions.ts";
import { localDialer } from "../../port/local-dialer.ts";
import type { Requester } from "../../service/attempts.ts";
import { ServiceError } from "../../service/service-error.ts";
import type { GrpcCall } from "../call.ts";

/** Rejects unless the caller may make this request, according to this member's copy of the users. */
export async function permit(call: GrpcCall, request: Request): Promise<void> {
  const { authorizer } = call.host.services.parts;
  if (authorizer.isJoining) await call.db.catchUp(call);
  const problem = authorizer.refusalOf(call, request);
  if (problem !== undefined) throw new ServiceError(problem.status, problem.text);
}

/** Returns a client of this server with the caller's login. It closes when the call ends. */
export function clientOf(call: GrpcCall): KVClient {
  const { clock, timeoutMs, host, login } = call;
  const env = {
    clock,
    net: localDialer(clock, call.client.remote, (socket) => host.services.accept(socket, login)),
  };
  const client = new KVClient(clientEndsOf([host.address], env), { env, timeoutMs, pinned: true });
  call.atEnd(() => void client.close());
  return client;
}

/** The call with all rights, for what the method has permitted by a rule of its own. */
export function asServer(call: GrpcCall): Requester {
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
  const requester = { ...asServer(call), timeoutMs: Math.min(call.timeoutMs / 2, appliedMsMax) };
  await call.db.catchUp(requester).catch((error: unknown) => {
    if (!(error instanceof ServiceError)) throw error;
  });
}

const appliedMsMax = 2_000;
