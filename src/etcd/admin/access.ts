/** How administrative calls reach what `KeyValues` does not offer. */
import type { KVClient } from "../../client/kv-client.ts";
import type { Request } from "../../kv/users/permissions.ts";
import { localClient } from "../../port/local-client.ts";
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
  const client = localClient({ clock, address: host.address, timeoutMs }, call.client.remote, (socket) =>
    host.gateway.accept(socket, login),
  );
  call.atEnd(() => void client.close());
  return client;
}
