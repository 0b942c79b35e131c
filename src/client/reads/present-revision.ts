import type { KeyClient } from "../key-client.ts";
import type { RangeOptions } from "./range-reads.ts";

/** Returns the revision at which a range is read now. It needs only the right to read that range. */
export async function presentRevisionOf(
  client: Pick<KeyClient, "scan">,
  range: RangeOptions,
): Promise<number> {
  const scan = client.scan({ ...range, limit: 1, keysOnly: true });
  await scan.toArray();
  return scan.revision!;
}
