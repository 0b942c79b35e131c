/** How administrative calls reach what `KeyValues` does not offer. */
import { clientEndsOf, KVClient } from "../../client/kv-client.ts";
import type { Request } from "../../kv/users/permissions.ts";
import { localDialer } from "../../port/local-dialer.ts";
import { ServiceError } from "../../service/service-error.ts";
import type { Call } from "../call.ts";

/** Rejects unless the caller may make this request, according to this member's copy of the users. */
export async function permit(call: Call, request: Request): Promise<void> {
  const { gate } = call.host.gateway.parts;
  if (gate.isJoining) await call.db.catchUp(call);
  const problem = gate.refusalOf(call, request);
  if (problem !== undefined) throw new ServiceError(problem.status, problem.text);
}

/** Returns a client of this server with the caller's login. It closes when the call ends. */
export function clientOf(call: Call): KVClient {
  const { clock, timeoutMs, host, login } = call;
  const env = {
    clock,
    net: localDialer(clock, call.client.remote, (socket) => host.gateway.accept(socket, login)),
  };
  const client = new KVClient(clientEndsOf([host.address], env), { env, timeoutMs, pinned: true });
  call.atEnd(() => void client.close());
  return client;
}
