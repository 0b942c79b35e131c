import type { KVClientOptions } from "../client/client-options.ts";
import { clientEndsOf, makeKVClient } from "../client/kv-client.ts";
import { realClientEnv } from "../env/client-env.ts";
import type { Dialer } from "../env/net/net.ts";
import type { ClientEnd } from "../rpc/client-end.ts";
import { withCredentials } from "../rpc/dial-credentials.ts";
import type { Client, Context } from "./context.ts";
import { isTypedByHand } from "./interactive.ts";

/** `Context.openClient` of this process. Importing by name lets the build leave out the rest of the library. */
export function openClient(...given: Parameters<typeof endsAndOptionsOf>): Client {
  return makeKVClient(...endsAndOptionsOf(...given));
}

export function endsAndOptionsOf(
  dialling: { readonly exitsSoon: boolean; hasConnected: boolean },
  ...[servers, timeoutMs, clusterId, { credentials, ...options } = {}]: Parameters<Context["openClient"]>
): [ClientEnd[], KVClientOptions] {
  const env = realClientEnv(dialling);
  const connect: Dialer["connect"] = (host, port, opened, failed) => {
    const noted: typeof opened = (socket) => {
      dialling.hasConnected = true;
      return opened(socket);
    };
    return env.net.connect(host, port, noted, failed);
  };
  const own = { ...env, net: withCredentials({ connect }, credentials) };
  return [
    clientEndsOf(servers, own),
    {
      env: own,
      ...options,
      timeoutMs,
      // A command typed by hand fails at once if no server listens. A script waits, as its servers may still be starting.
      failFast: isTypedByHand() || "tls",
      ...(clusterId && { clusterId }),
    },
  ];
}
