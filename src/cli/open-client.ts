import { clientEndsOf, makeKVClient } from "../client/kv-client.ts";
import { realClientEnv } from "../env/client-env.ts";
import { isTypedByHand } from "./by-hand.ts";
import type { Client, Context } from "./context.ts";

/** `Context.openClient` of this process. Importing by name lets the build leave out the rest of the library. */
export function openClient(
  exitsSoon: boolean,
  ...[servers, timeoutMs, clusterId, options]: Parameters<Context["openClient"]>
): Client {
  return makeKVClient(clientEndsOf(servers, realClientEnv({ exitsSoon })), {
    ...options,
    timeoutMs,
    // A script may have started its servers a moment ago.
    failFast: isTypedByHand() || "tls",
    ...(clusterId && { clusterId }),
  });
}
