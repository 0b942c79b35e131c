import { failoverId } from "../../../src/wire/standby/promotion-note.ts";

/** Turns the fields of a failover into those of the forced promotion that releases before 0.16.0 have stored. */
export function withoutMark(fields) {
  return { ...fields, withdrawn: fields.withdrawn.filter((id) => id !== failoverId(fields.epoch)) };
}
