import type { Bytes } from "../lib/bytes.ts";

/** Sets how much the runtime reserves for the shapes of objects. `cli/overcommit.ts` makes that small. */
export const shapesVariable = "BUN_JSC_structureHeapSizeInKB";

const isReservationSmall = process.env[shapesVariable] !== undefined;
const uncollectedNamesMax = 100_000;
const colon = 0x3a;
let uncollectedNames = 0;

/**
 * Call this just before parsing the JSON of a client, in which each name may make a new shape. When the reservation is
 * full, the runtime crashes instead of collecting the unused ones.
 */
export function makeRoomForShapes(json: Bytes): void {
  if (!isReservationSmall) return;
  let names = 0;
  for (let at = json.indexOf(colon); at >= 0; at = json.indexOf(colon, at + 1)) names++;
  uncollectedNames += names;
  if (uncollectedNames <= uncollectedNamesMax) return;
  Bun.gc(true);
  uncollectedNames = names;
}
