/** The JSON form of records, which the command line and the HTTP API share. */

import type { MemberList } from "../../client/cluster/member-list.ts";
import type { KeyVersion } from "../../client/reads/scanned-record.ts";
import type { Role, RolePermission } from "../../client/users/user-list.ts";
import type { WatchEvent } from "../../client/watch/watch-event.ts";
import { isUtf8 } from "../../env/is-utf8.ts";
import { type Bytes, type Encoding, fromUtf8, toHex } from "../../lib/bytes.ts";
import type { ChangeOrigin } from "../../wire/history/origin.ts";
import type { KeyRecord } from "../../wire/key-record.ts";

/**
 * Encodes bytes as one JSON field. For the name `value`, the field is `value` (text), `valueHex` or `valueBase64`,
 * depending on `encoding`. Bytes that are not valid UTF-8 fall back from text to base64.
 */
export function jsonField(name: string, bytes: Bytes, encoding: Encoding = "bytes"): Record<string, string> {
  const json: Record<string, string> = {};
  setField(json, name, bytes, encoding);
  return json;
}

function setField(
  json: Record<string, unknown>,
  name: string,
  bytes: Bytes,
  encoding: Encoding = "bytes",
): void {
  if (encoding === "hex") json[`${name}Hex`] = toHex(bytes);
  // Validate with `isUtf8`. `fromUtf8Strict` is much slower, because it catches an exception for every binary value.
  else if (encoding === "bytes" && isUtf8(bytes)) json[name] = fromUtf8(bytes);
  else json[`${name}Base64`] = bytes.toBase64();
}

/** Returns the JSON object for a key, its value and its metadata. `kvraft import` reads this form. */
export function recordJson(key: Bytes, record: KeyRecord, encoding?: Encoding): Record<string, unknown> {
  // A list has thousands of records, and spreading objects would cost more than decoding their text.
  const json: Record<string, unknown> = jsonField("key", key, encoding);
  setField(json, "value", record.value, encoding);
  json["created"] = record.created;
  json["modified"] = record.modified;
  json["count"] = record.count;
  return record.lease === undefined && record.expires === undefined
    ? json
    : Object.assign(json, lifetimeFields(record));
}

/** Returns the JSON fields `lease` and `expires` for a record. Omits each one that the record does not have. */
export function lifetimeFields({ lease, expires }: KeyRecord): Record<string, string> {
  return {
    ...(lease !== undefined && { lease }),
    ...(expires !== undefined && { expires: new Date(expires).toISOString() }),
  };
}

export function originJson({ timeMs, user }: ChangeOrigin): { time?: string; user?: string } {
  return {
    ...(timeMs !== undefined && { time: new Date(timeMs).toISOString() }),
    ...(user !== undefined && { user }),
  };
}

/** Returns the JSON fields of a lock. `origin` is that of the revision at which the holder has asked for the lock. */
export function lockJson(
  name: Bytes,
  queue: readonly (KeyRecord & { readonly key: Bytes })[],
  origin: ChangeOrigin,
  encoding?: Encoding,
): object {
  const [holder, ...waiters] = queue.map((record) => recordJson(record.key, record, encoding));
  const { user, time: since } = originJson(origin);
  return { ...jsonField("name", name, encoding), user, since, holder, waiters };
}

export function versionJson(key: Bytes, version: KeyVersion, encoding?: Encoding): object {
  const { isDeleted, revision } = version;
  const fields = isDeleted
    ? jsonField("key", key, encoding)
    : recordJson(key, { ...version, modified: revision }, encoding);
  return { ...fields, type: isDeleted ? "delete" : "put", revision, ...originJson(version) };
}

export function eventJson(event: WatchEvent, encoding?: Encoding): object {
  const { type, revision, key, record, previous } = event;
  const json: Record<string, unknown> =
    record === undefined ? jsonField("key", key, encoding) : recordJson(key, record, encoding);
  json["type"] = type;
  json["revision"] = revision;
  if (previous !== undefined) json["previous"] = recordJson(key, previous, encoding);
  return event.timeMs === undefined && event.user === undefined
    ? json
    : Object.assign(json, originJson(event));
}

export function permissionJson({ access, ...keys }: RolePermission, encoding?: Encoding): object {
  return Object.assign(
    { access },
    ...Object.entries(keys).map(([field, key]) => jsonField(field, key, encoding)),
  );
}

export function roleJson({ name, permissions }: Role, encoding?: Encoding): object {
  return { name, permissions: permissions.map((permission) => permissionJson(permission, encoding)) };
}

/** Returns the list of members for JSON. Unknown values of a member, such as its lag, are left out. */
export function memberListJson({
  clusterId,
  leader,
  leaderId,
  members,
  removed,
  reserved,
}: MemberList): object {
  return {
    clusterId,
    leader: leader === "" ? null : leader,
    leaderId: leaderId === "" ? null : leaderId,
    removed,
    ...(reserved && { reserved }),
    members: members.map(({ isActive, ...member }) => ({ ...member, active: isActive })),
  };
}
