import { formatAddress, placeOfText } from "../../address/address.ts";
import { adminCalls } from "../../api/admin-calls.ts";
import { type AdminCall, askOnce } from "../../api/call.ts";
import { type AdminReply, isDenial } from "../../api/call-reply.ts";
import { withFindings } from "../../api/delays.ts";
import { type NodeStatus, nodeStatusOf } from "../../api/status.ts";
import type { Clock } from "../../env/clock.ts";
import { messageOf } from "../../lib/error.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import { printable } from "../../rpc/printable.ts";
import type { ClientCore } from "../client-core.ts";
import { passwordAttemptMs, statusTimeoutMs } from "../client-limits.ts";
import { KVError } from "../kv-error.ts";
import { onePerServer, withoutWrongGuesses } from "./status-rows.ts";

const action = "ask for the status";

/**
 * Sends `call` to the chosen servers, and returns the status of all. Calls such as `scrub` also reply with a status.
 * A server that does not answer within `waitMs` counts as unreachable.
 */
export async function statusOfAll<Request>(
  core: ClientCore,
  call: AdminCall<Request, string>,
  request: Request,
  isChosen = (_address: string): boolean => true,
  waitMs = statusTimeoutMs,
): Promise<NodeStatus[]> {
  core.checkOpen(action);
  const { search, credentials, env } = core;
  const needsHash =
    credentials !== undefined &&
    (credentials.next(env.clock.monotonicMs())?.type ?? "password") === "password";
  const timeoutMs = Math.min(Math.max(waitMs, needsHash ? passwordAttemptMs : 0), core.timeoutMs);
  const { ends } = search;
  const denials: KVError[] = [];
  const statusOf = async (end: ClientEnd): Promise<NodeStatus> => {
    const address = formatAddress(end.address);
    const deadlineMs = env.clock.monotonicMs() + core.timeoutMs;
    const ask = (ms: number): Promise<AdminReply<string>> =>
      isChosen(address) ? askOnce(end, call, request, ms) : askOnce(end, adminCalls.status, false, ms);
    let reply = await askUntil(env.clock, Math.min(waitMs, timeoutMs), timeoutMs, ask);
    const leftMs = Math.min(timeoutMs, deadlineMs - env.clock.monotonicMs());
    // A firewall may have forgotten only that connection.
    if (wasReplaced(reply, end) && leftMs > 0) reply = withLikelyCause(await ask(leftMs), end);
    const node = statusOfReply(address, reply, denials);
    return end.isForeign ? { ...node, isForeign: true } : node;
  };
  const nodes = await Promise.all(ends.map(statusOf));
  for (const end of ends) search.heard(end);
  const others = search.ends.filter((end) => !ends.includes(end));
  const more = await Promise.all(others.map(statusOf));
  const merged = onePerServer([...nodes, ...more]);
  const all = search.guessesServers ? withoutWrongGuesses(merged, search.ends) : merged;
  // A server that is behind may not know a new user yet, and may wrongly deny access. So throw only if more servers denied
  // access than returned a status.
  if (denials.length > all.filter(({ reachable }) => reachable).length) throw denials[0];
  core.checkOpen(action);
  return [...withFindings(all), ...displacedOf(all)];
}

/** A dial to a silent server gives up after a few seconds, so it is repeated for `waitMs`. A closed port fails at once. */
async function askUntil(
  clock: Clock,
  waitMs: number,
  timeoutMs: number,
  ask: (timeoutMs: number) => Promise<AdminReply<string>>,
): Promise<AdminReply<string>> {
  const firstMs = clock.monotonicMs();
  for (let askedMs = firstMs; ;) {
    const reply = await ask(Math.ceil(timeoutMs - (askedMs - firstMs)));
    const nowMs = clock.monotonicMs();
    const wasSilent =
      reply.kind === "failure" && reply.lost === "unreachable" && nowMs - askedMs > statusTimeoutMs;
    if (!wasSilent || nowMs - firstMs >= waitMs) return reply;
    askedMs = nowMs;
  }
}

/** Whether the connection was lost before the reply, and a new one works. */
function wasReplaced(reply: AdminReply<string>, end: ClientEnd): boolean {
  return reply.kind === "failure" && reply.lost === "lost" && end.isReady;
}

/** A handshake fits into a small packet, and a status does not. So a wrong MTU makes a running server look stopped. */
function withLikelyCause(reply: AdminReply<string>, end: ClientEnd): AdminReply<string> {
  if (reply.kind !== "failure" || !wasReplaced(reply, end)) return reply;
  const cause = "accepts connections, but its answer does not arrive; check the network's MTU";
  return { ...reply, text: `${formatAddress(end.address)} ${cause}` };
}

/**
 * Decodes a node's reply to a status request. If the request failed, the result has `reachable: false`. If the cause was a
 * missing login or permission, also appends an error to `denials`.
 */
export function statusOfReply(
  address: string,
  reply: AdminReply<string>,
  denials: KVError[] = [],
): NodeStatus {
  if (reply.kind === "failure" && isDenial(reply))
    denials.push(new KVError("refused", reply.code, reply.text));
  if (reply.kind === "failure") return { address, reachable: false, error: reply.text };
  try {
    return nodeStatusOf(address, reply.payload);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    const text = `The status of the node cannot be read: ${printable(messageOf(error))}`;
    return { address, reachable: false, error: text };
  }
}

/**
 * Returns an "unreachable" status for each member whose address now belongs to a different node. Example: the leader
 * reports node 1 at a:5001, but the status from a:5001 is that of node 2. Then the result has an entry for node 1.
 */
export function displacedOf(nodes: readonly NodeStatus[]): NodeStatus[] {
  const known = new Set(nodes.map(({ nodeId }) => nodeId));
  const followers = nodes.flatMap((node) => node.followers ?? []);
  return followers.flatMap(({ nodeId, address }): NodeStatus[] => {
    const other = nodes.find(
      (node) => node.reachable && placeOfText(node.address) === placeOfText(address ?? ""),
    );
    if (nodeId === undefined || address === undefined || known.has(nodeId) || other?.nodeId === undefined)
      return [];
    // That server says itself what has happened to the member, and how it returns.
    if (other.conditions?.some(({ code, severity }) => code === "TwoClusters" && severity === "error"))
      return [];
    const error = `node ${nodeId} is expected at this address, but node ${other.nodeId} answers there`;
    return [{ address, reachable: false, nodeId, error }];
  });
}
