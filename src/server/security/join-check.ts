import { adminCalls } from "../../api/admin-calls.ts";
import type { ConnectionInfo } from "../../protocols/native/connection-info.ts";
import type { Connection } from "../../rpc/connection.ts";
import { type Frame, frameKind } from "../../rpc/frame.ts";
import { encodeRefusal } from "../../rpc/reply.ts";
import { decodeRequestHead } from "../../rpc/request.ts";
import { statusNumber } from "../../wire/result-status.ts";
import type { ServerSecurity } from "./server-security.ts";

/**
 * If the sender of a join request lacks the credentials that this server requires, sends a refusal and returns true.
 * Without this check, anybody could join and receive all data, or change a member's address.
 * Throws DecodeError if a peer's request is malformed.
 */
export function refusesJoin(
  security: ServerSecurity,
  connection: Connection<ConnectionInfo>,
  frame: Frame,
): boolean {
  if (security.letsClientsJoin) return false;
  let text: string | undefined =
    security.whyNoPeers ??
    "only a server with the clusterKey or the peerTls of the members may join, on the port for members";
  if (security.whyNoPeers === undefined && connection.hello?.role === "peer") {
    const reader = frame.reader();
    decodeRequestHead(reader);
    const { nodeId, ...profile } = adminCalls.join.request.read(reader);
    text = security.problemOfClaim(connection, nodeId, profile);
  }
  if (text === undefined) return false;
  const body = connection.begin(frameKind.reply, frame.method, frame.requestId);
  if (body === undefined) return true;
  encodeRefusal(body, statusNumber("ErrMembers"), { retryable: false, wasProposed: false, leader: "", text });
  connection.end();
  connection.flush();
  return true;
}
