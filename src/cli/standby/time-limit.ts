import type { CallOptions } from "../../client/kv-client.ts";
import type { Settings } from "../context.ts";

/** The calls of a standby have longer limits than their client, unless --timeout is given. */
export function limitOf({ timeoutMs }: Settings): CallOptions {
  return timeoutMs === undefined ? {} : { timeoutMs };
}
