import type { CallOptions } from "../../client/kv-client.ts";
import type { Settings } from "../context.ts";

/** Returns the options for a standby call: --timeout if it is given. Otherwise the call keeps its own, longer default. */
export function limitOf({ timeoutMs }: Settings): CallOptions {
  return timeoutMs === undefined ? {} : { timeoutMs };
}
