/**
 * The request and the reply with which servers form a cluster (method Raft.Form).
 *
 *     request = place varint, node id, servers bytes, backup bytes, prepare u8, [cluster id, members]
 *     reply   = place varint, node id, backup bytes, state u8, cluster id, accepted u8, text bytes, level u16,
 *               [isAsked u8, [stance u8, token bytes, reserved bytes]]
 *
 * - `place` is the position of the sender in the list of servers, from 0.
 * - `servers` is the list of servers in the sender's configuration, as text. All servers must have the same list.
 * - `backup` is the checksum of the backup from which the sender's data directory was restored, or empty.
 * - `prepare` is 1 when the request proposes a cluster. Otherwise it is 0, and the fields in brackets are absent.
 * - The other fields are explained at FormReply. Only the reply can grow: 0.7.0 refuses a longer request.
 */

import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import type { NodeId } from "../../raft/types.ts";
import type { FormationState } from "../../replica/datadir/identity.ts";
import { type Members, readMembers, writeMembers } from "../../replica/members/members.ts";
import type { Connection } from "../../rpc/connection.ts";
import { type Frame, frameKind } from "../../rpc/frame.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";

export interface FormRequest {
  readonly place: number;
  readonly nodeId: NodeId;
  readonly servers: string;
  /** If the sender's data directory was restored from a backup, this is the backup's checksum. Otherwise "". */
  readonly backup: string;
  /** The proposed new cluster. If it is undefined, the sender only asks for the receiver's state. */
  readonly prepare: { readonly clusterId: string; readonly members: Members } | undefined;
}

export interface FormReply {
  readonly place: number;
  readonly nodeId: NodeId;
  /** If the replying server's data directory was restored from a backup, this is the backup's checksum. Otherwise "". */
  readonly backup: string;
  readonly state: FormationState;
  readonly clusterId: string;
  /**
   * Whether the answering server accepts the request. All of these must hold:
   *
   * - Both servers have the same list of servers.
   * - Both were restored from the same backup, or neither was restored.
   * - If the request proposes a cluster (`prepare`), the answering server has saved that proposal to disk.
   */
  readonly accepted: boolean;
  /** Says why the request was not accepted. Empty when it was accepted. */
  readonly text: string;
  /**
   * The highest feature level that the answering server supports. A feature level says which commands and formats a cluster
   * may use (kv/DESIGN.md).
   */
  readonly level: FeatureLevel;
  /** Present if a person has just run `kvraft form` against the answering server. */
  readonly isAsked?: true;
  /**
   * The server's stance on forming a cluster. `majority`: it would form one without some of the listed servers. `importing`:
   * it is importing a restored data directory. `standby`: it forms only a standby cluster, so `accepted` is false for other
   * requests.
   */
  readonly stance?: "majority" | "importing" | "standby" | undefined;
  /** The setting `membership.token`. */
  readonly token?: string | undefined;
  /** The peer addresses of the reserved members that the asker may claim, separated by spaces; or `unknownAddresses`. */
  readonly reserved?: string | undefined;
}

/** The replies of one round of formation requests, by the position of the asked server in the list of servers. */
export type FormReplies = ReadonlyMap<number, FormReply>;

/** Stands in `reserved` while the answering member has no list of members. */
export const unknownAddresses = "*";

const stances: readonly FormReply["stance"][] = [undefined, "majority", "importing", "standby"];
const states: readonly FormationState[] = ["alone", "forming", "formed"];
/** The maximum size in bytes of the fields `servers` and `text`: enough for a hundred servers with long names. */
const textBytesMax = 32_768;
const checksumBytesMax = 64;

export function encodeFormRequest(body: ByteWriter, request: FormRequest): void {
  body.varint(request.place);
  body.id(request.nodeId);
  body.text(request.servers);
  body.text(request.backup);
  body.u8(Number(request.prepare !== undefined));
  if (request.prepare === undefined) return;
  body.id(request.prepare.clusterId);
  writeMembers(body, request.prepare.members);
}

export function decodeFormRequest(reader: ByteReader): FormRequest {
  const place = reader.varint();
  const nodeId = reader.id() as NodeId;
  const servers = reader.text(textBytesMax);
  const backup = reader.text(checksumBytesMax);
  const isPrepare = reader.u8() !== 0;
  const prepare = isPrepare ? { clusterId: reader.id(), members: readMembers(reader) } : undefined;
  reader.end();
  return { place, nodeId, servers, backup, prepare };
}

export function sendFormReply<Context>(
  connection: Connection<Context>,
  request: Frame,
  reply: FormReply,
): void {
  const body = connection.begin(frameKind.reply, request.method, request.requestId);
  if (body === undefined) return;
  encodeFormReply(body, reply);
  connection.end();
  connection.flush();
}

export function encodeFormReply(body: ByteWriter, reply: FormReply): void {
  body.varint(reply.place);
  body.id(reply.nodeId);
  body.text(reply.backup);
  body.u8(states.indexOf(reply.state));
  body.id(reply.clusterId);
  body.u8(Number(reply.accepted));
  body.text(reply.text);
  body.u16(reply.level);
  const { isAsked = false, stance, token, reserved } = reply;
  const hasMore = (stance ?? token ?? reserved) !== undefined;
  if (isAsked || hasMore) body.u8(Number(isAsked));
  if (!hasMore) return;
  body.u8(stances.indexOf(stance));
  body.text(token ?? "");
  body.text(reserved ?? "");
}

export function decodeFormReply(reader: ByteReader): FormReply {
  const place = reader.varint();
  const nodeId = reader.id() as NodeId;
  const backup = reader.text(checksumBytesMax);
  const state = states[reader.u8()];
  if (state === undefined)
    throw new DecodeError("a bootstrap message has an unknown value for its sender's state");
  const reply = { place, nodeId, backup, state, clusterId: reader.id() };
  const accepted = reader.u8() !== 0;
  const [text, level] = [reader.text(textBytesMax), reader.u16()];
  return {
    ...reply,
    accepted,
    text,
    level,
    ...(reader.remaining > 0 && reader.u8() === 1 && { isAsked: true }),
    ...(reader.remaining > 0 && decodeMore(reader)),
  };
}

function decodeMore(reader: ByteReader): Pick<FormReply, "stance" | "token" | "reserved"> {
  const stance = stances[reader.u8()];
  const [token, reserved] = [reader.text(textBytesMax), reader.text(textBytesMax)];
  return { ...(stance && { stance }), ...(token && { token }), ...(reserved && { reserved }) };
}
