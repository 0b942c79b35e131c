/**
 * The encoded body of a `renew` command, which keeps leases alive, and the payload of its result:
 *
 *     renew   := count varint, renewal*
 *     renewal := principal varint, ids bytes       a user's id, and lease ids of 8 bytes each
 *     payload := (ttlMs varint)*                   one for each lease id, in order; 0 if the lease has ended,
 *                                                  or has a key that the user may not write
 *
 * A client sends a single `renewal`, with `principal` 0. The leader replaces the 0 with the id of the logged-in user, if
 * any. It merges all renewals that arrive in one iteration of the event loop into one command. The client needs no session,
 * because renewing twice does no harm.
 *
 * A client that sends `acceptsUndecided` in place of the 0 may get `undecidedTtlMs` for a lease whose fate depends on a
 * command that is not applied yet. So that lease does not delay the answer for the others. Older leaders ignore the number.
 *
 * Example, the renewal of one lease: 01 00 08 0123456789ABCDEF.
 */

import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { CommandHead } from "../command-head.ts";
import { leaseIdBytes } from "../lease/lease-id.ts";
import { renewalsMax } from "../state-limits.ts";

export const acceptsUndecided = 1;
/** No lease has this time to live. The client asks again without `acceptsUndecided`, and that answer waits. */
export const undecidedTtlMs = 1;

/** The leases that one request renews. */
export interface Renewal {
  readonly principal: number;
  readonly ids: Bytes;
}

/** Resets the deadline of each lease to the command's time plus the lease's time to live. The revision stays the same. */
export class RenewCommand extends CommandHead {
  readonly type = "renew";
  readonly renewals: readonly Renewal[];

  constructor(reader: ByteReader) {
    super(reader);
    this.renewals = decodeRenewals(reader);
  }
}

export function encodeRenew(writer: ByteWriter, { renewals }: RenewCommand): void {
  writer.varint(renewals.length);
  for (const { principal, ids } of renewals) {
    writer.varint(principal);
    writer.bytes(ids);
  }
}

/** Decodes the body of a `renew` command. Throws DecodeError if it is malformed or has more than `renewalsMax` leases. */
export function decodeRenewals(reader: ByteReader): Renewal[] {
  const renewals: Renewal[] = [];
  let leases = 0;
  for (let count = reader.varint(); count > 0; count--) {
    const [principal, ids] = [reader.varint(), reader.bytes()];
    if (ids.length === 0 || ids.length % leaseIdBytes !== 0)
      throw new DecodeError(
        `a renewal has ${ids.length} bytes of ids, wanted ${leaseIdBytes} for each of its leases`,
      );
    leases += ids.length / leaseIdBytes;
    if (leases > renewalsMax) throw new DecodeError(`a command renews more than ${renewalsMax} leases`);
    renewals.push({ principal, ids });
  }
  return renewals;
}
