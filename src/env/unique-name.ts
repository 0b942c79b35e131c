import { customRandom, urlAlphabet } from "nanoid";
import { performance } from "./real-timers.ts";

const draw = customRandom(urlAlphabet, 16, (bytes) => crypto.getRandomValues(new Uint8Array(bytes)));

/**
 * Returns a name that no other process has, not even a copy of this one. So it keeps no pool of random bytes, as `nanoid`
 * does. The runtime's generator may have been copied too, so the name ends with the present microsecond.
 */
export function uniqueName(): string {
  return draw() + (Math.floor(performance.now() * 1000) % 36 ** 5).toString(36).padStart(5, "0");
}
