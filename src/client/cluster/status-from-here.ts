/** Tells a cluster that has lost its quorum from one whose members this client cannot reach, as through a tunnel. */
import { formatAddress } from "../../address/address.ts";
import { adminCalls } from "../../api/admin-calls.ts";
import { askOnce } from "../../api/call.ts";
import { replyOf } from "../../api/call-reply.ts";
import { judgeCluster } from "../../api/cluster-health.ts";
import { memberReportOf } from "../../api/member-report.ts";
import type { NodeStatus } from "../../api/status.ts";
import type { ByteWriter } from "../../lib/codec.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import { method } from "../../rpc/method.ts";
import { encodeRequestHead, mayForward } from "../../rpc/request.ts";
import type { ClientCore } from "../client-core.ts";
import { statusTimeoutMs } from "../client-limits.ts";
import { statusOfAll } from "./cluster-status.ts";
import { type MemberAddress, onePerServer } from "./status-rows.ts";

/** Returns the status of all servers. If too few answer to show a quorum, one of them is asked to prove it. */
export async function statusFromHere(core: ClientCore, waitMs = statusTimeoutMs): Promise<NodeStatus[]> {
  const nodes = await statusOfAll(core, adminCalls.status, false, undefined, waitMs);
  if (nodes.every(({ reachable }) => reachable)) return nodes;
  const { health, leader } = judgeCluster(nodes);
  const witness = leader ?? nodes.find((node) => node.leader) ?? nodes.find((node) => node.memberCount);
  const end = core.search.ends.find(({ address }) => formatAddress(address) === witness?.address);
  if (health !== "unavailable" || witness === undefined || end === undefined) return nodes;
  const timeoutMs = Math.min(waitMs, core.timeoutMs);
  const [members, hasQuorum] = await Promise.all([
    leader ? undefined : membersAt(end, timeoutMs),
    Boolean(witness.leader) && confirmsRead(end, timeoutMs),
  ]);
  core.checkOpen("ask for the status");
  const marked = nodes.map(
    (node): NodeStatus => (hasQuorum && node === witness ? { ...node, hasQuorum } : node),
  );
  return members === undefined ? marked : onePerServer(marked, members);
}

/** Only a leader's status lists the members, so a follower must be asked for them. */
async function membersAt(end: ClientEnd, timeoutMs: number): Promise<readonly MemberAddress[] | undefined> {
  const reply = await askOnce(end, adminCalls.members, undefined, timeoutMs);
  try {
    return reply.kind === "failure" ? undefined : memberReportOf(reply.payload).members;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    return undefined;
  }
}

/** A role proves nothing, because a leader keeps it for a while without a quorum. A ReadIndex needs a majority now. */
async function confirmsRead(end: ClientEnd, timeoutMs: number): Promise<boolean> {
  const write = (body: ByteWriter): void => {
    encodeRequestHead(body, timeoutMs, mayForward);
    // The leader of a standby need not ask its source.
    body.u8(1);
  };
  const reply = replyOf(await end.call(method.readIndex, write, timeoutMs), {
    read: (payload) => payload.rest(),
  });
  return reply.kind !== "failure" && reply.status === "OK";
}
