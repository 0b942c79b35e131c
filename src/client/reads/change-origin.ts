import { type Bytes, concatBytes } from "../../lib/bytes.ts";
import type { ChangeOrigin } from "../../wire/history/origin.ts";
import type { KVClient } from "../kv-client.ts";
import { hasCode } from "../kv-error.ts";

/** Returns when and by whom `key` was changed at `revision`. It is empty if the history no longer knows. */
export async function readChangeOrigin(
  client: Pick<KVClient, "changes">,
  key: Bytes,
  revision: number,
): Promise<ChangeOrigin> {
  const range = { start: key, end: concatBytes([key, Uint8Array.of(0)]) };
  try {
    for await (const { timeMs, user } of client.changes({
      ...range,
      since: revision - 1,
      revision,
      limit: 1,
    }))
      return { ...(timeMs !== undefined && { timeMs }), ...(user !== undefined && { user }) };
  } catch (error) {
    // The oldest version of a key outlasts the events of its revision.
    if (!hasCode(error, "ErrCompacted")) throw error;
  }
  return {};
}
