/**
 * When and by whom a revision was made, as clients get it.
 *
 *     origin := timeMs varint (0 if unknown), user bytes (empty if none)
 */

import { fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { unknownWallMs } from "./event.ts";

export interface ChangeOrigin {
  /** When the change was made, in ms since 1970 on the cluster's clock. Up to a second early. Absent if it is unknown. */
  readonly timeMs?: number;
  /**
   * Who made the change. A user who was deleted since is `id:` and its number, which no name can be.
   * Absent for an expiry, while users are off, and for changes below feature level 8.
   */
  readonly user?: string;
}

/** Names are looked up late. A number is never reused, so a later user of the same name is not blamed. */
export function originFrom(
  users: { withPrincipal(principal: number): { readonly name: string } | undefined },
  wallMs: number,
  principal: number,
): ChangeOrigin {
  return {
    ...(wallMs !== unknownWallMs && { timeMs: wallMs }),
    ...(principal !== 0 && { user: users.withPrincipal(principal)?.name ?? `id:${principal}` }),
  };
}

export function isDeletedUser(user: string | undefined): user is string {
  return user?.startsWith("id:") === true;
}

export function encodeOrigin(writer: ByteWriter, { timeMs = 0, user = "" }: ChangeOrigin): void {
  writer.varint(timeMs);
  writer.bytes(toUtf8(user));
}

export function decodeOrigin(reader: ByteReader): ChangeOrigin {
  const [timeMs, user] = [reader.varint(), fromUtf8(reader.bytes())];
  return { ...(timeMs > 0 && { timeMs }), ...(user !== "" && { user }) };
}
