/** The JSON of `kvraft top` and `kvraft du`, which the HTTP API shares. */
import type { Activity, Usage } from "../../client/kv-client.ts";
import type { Bytes, Encoding } from "../../lib/bytes.ts";
import { jsonField } from "./records.ts";

export function activityJson(activity: Activity, encoding?: Encoding): object {
  return {
    ...activity,
    prefixes: withPrefixes(activity.prefixes, encoding),
    otherPrefixes: withPrefixes(activity.otherPrefixes, encoding),
    keys: withKeys(activity.keys, encoding),
    slowRequests: withPrefixes(
      activity.slowRequests.map(({ otherPrefix, ...rest }) => ({
        ...rest,
        ...(otherPrefix && jsonField("otherPrefix", otherPrefix, encoding)),
      })),
      encoding,
    ),
  };
}

export function usageJson(usage: Usage, encoding?: Encoding): object {
  return {
    ...usage,
    prefixes: withPrefixes(usage.prefixes, encoding),
    otherPrefixes: withPrefixes(usage.otherPrefixes, encoding),
    largestKeys: withKeys(usage.largestKeys, encoding),
  };
}

function withPrefixes(rows: readonly { prefix: Bytes; prefixText: string }[], encoding?: Encoding): object[] {
  return rows.map(({ prefix, prefixText: _, ...rest }) => ({
    ...jsonField("prefix", prefix, encoding),
    ...rest,
  }));
}

function withKeys(rows: readonly { key: Bytes; keyText: string }[], encoding?: Encoding): object[] {
  return rows.map(({ key, keyText: _, ...rest }) => ({ ...jsonField("key", key, encoding), ...rest }));
}
