/** Filters of seccomp(2). */
import { ptr } from "bun:ffi";
import { mustCall } from "./linux.ts";

export const instruction = (code, value, skipIfFalse = 0) => [code | (skipIfFalse << 24), value];
export const load = (offset) => instruction(0x20, offset);
export const [ifEqual, ifAnyBit] = [0x15, 0x45];
export const verdicts = {
  notify: instruction(6, 0x7fc00000),
  allow: instruction(6, 0x7fff0000),
  kill: instruction(6, 0x80000000),
};

/** Only an address refers to it during the call. */
let filter;

/** Allows every call that passes all rules. Returns the result of seccomp(2). */
export function installFilter(rules, flags = 0) {
  const [setNoNewPrivileges, setFilter] = [38, 1];
  filter = Uint32Array.from([...rules, verdicts.allow].flat());
  mustCall("prctl", setNoNewPrivileges, 1);
  return mustCall(
    "seccomp",
    setFilter,
    flags,
    BigUint64Array.of(BigInt(filter.length / 2), BigInt(ptr(filter))),
  );
}
