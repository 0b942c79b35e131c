import type { Socket } from "../../env/net/net.ts";
import type { ReadonlyUserTable } from "../../kv/users/user-table.ts";
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import { keySeparatorOf } from "../../lib/key-separators.ts";
import { abridged } from "../../lib/text.ts";
import type { KeyRange } from "../../wire/key-range.ts";
import { countedNameBytesMax, type RequestSender } from "../../wire/reports/activity-report.ts";
import type { Login } from "../../wire/users/login.ts";

export interface MeteredSender {
  readonly protocol: string;
  /** The same object for all requests of a connection. */
  readonly client: Pick<Socket, "remote" | "certificate">;
  readonly login: Login | undefined;
}

export type UserNames = Pick<ReadonlyUserTable, "withPrincipal">;

export function describeSender({ protocol, client, login }: MeteredSender, users: UserNames): RequestSender {
  const user = login && users.withPrincipal(login.principal)?.name;
  const certificate = client.certificate?.loginName;
  return { protocol, address: client.remote, user, certificate: certificate && abridged(certificate, 128) };
}

/** A client is counted without its port, or one that reconnects for each request would never stand out. */
export function withoutPort(sender: RequestSender): RequestSender {
  return { ...sender, address: sender.address.replace(/:\d+$/, "") };
}

/** What is counted of a request. The ports' own request objects have these fields, so that counting allocates nothing. */
export interface MeteredRequest extends MeteredSender {
  /** In monotonic ms. */
  readonly arrivedMs: number;
  /** When a list, which may take many iterations, has read its first rows. */
  readBeganMs?: number | undefined;
  /** The key, or the start of the range. Undefined if the request names no key. */
  key: Bytes | undefined;
  /** As in etcd's API: empty for one key, and a zero byte for a range without an end. */
  rangeEnd: Bytes;
  isWrite: boolean;
  /** The size of the request and its answer. */
  movedBytes: number;
  /** The part of `movedBytes` that was counted for other keys of the request. */
  otherBytes: number;
}

const noEnd = Uint8Array.of(0);

export function rangeEndOf({ end }: KeyRange): Bytes {
  return end ?? noEnd;
}

/** Returns how many bytes of `start` all keys of a range share, or -1 if the range is one key. */
export function sharedLengthOf(start: Bytes, end: Bytes): number {
  if (end.length === 0) return -1;
  let length = 0;
  while (length < start.length && start[length] === end[length]) length++;
  if (end.length !== length + 1) return length;
  if (length === start.length) return length > 0 && end[length] === 0 ? -1 : length;
  return end[length] === start[length]! + 1 ? length + 1 : length;
}

/** Returns the request's key up to its last separator. */
export function prefixOfRequest({ key = emptyBytes, rangeEnd }: MeteredRequest, separators: Bytes): Bytes {
  const shared = sharedLengthOf(key, rangeEnd);
  const start = key.subarray(0, Math.min(countedNameBytesMax, shared < 0 ? key.length : shared));
  const separator = keySeparatorOf(start, separators);
  return separator < 0 ? emptyBytes : start.subarray(0, start.lastIndexOf(separator) + 1);
}
