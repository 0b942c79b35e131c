import { type Address, formatAddress, parseAddress } from "../../address/address.ts";
import { adminCalls } from "../../api/admin-calls.ts";
import type { AdminCall } from "../../api/call.ts";
import type { ChangeMembers, NamedMember, PeerUrlChange } from "../../api/calls/members.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import { noId } from "../../rpc/hello.ts";
import { silentLeaderMs } from "../../rpc/wire-limits.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import { type CallOptions, timeoutOf } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { membersPatienceMs } from "../client-limits.ts";
import { hasCode, KVError } from "../kv-error.ts";
import { isToldByLeader, type MemberList, memberListOf } from "./member-list.ts";

/**
 * Identifies a member by its node id. An `address` adds a safety check: the leader refuses the membership change if the
 * member's address differs.
 */
export type MemberReference = string | { readonly nodeId: string; readonly address: string };

/** A membership change. All its promotions, removals and replacements take effect together. */
export interface MemberChange {
  /** Learners that become voters. */
  readonly promote?: readonly MemberReference[];
  /** Members that leave the cluster. */
  readonly remove?: readonly MemberReference[];
  /** Voters that leave the cluster, each with the learner that replaces it. */
  readonly replace?: readonly { readonly old: MemberReference; readonly new: MemberReference }[];
}

/** Returns the leader's list of members. If the client does not find the leader in time, returns another member's list. */
export async function listMembers(core: ClientCore, options: CallOptions): Promise<MemberList> {
  const name = "list the members";
  checkOptions(name, options, optionsOf.call);
  const ask = (timeoutMs: number, attempts = {}): Promise<MemberList> =>
    core.calls.ask(
      name,
      adminCalls.members,
      undefined,
      { ...options, timeoutMs },
      { ...attempts, parse: memberListOf },
    );
  let listFromFollower: MemberList | undefined;
  const redirect = (list: MemberList, end: ClientEnd): { leader: Address | undefined } | undefined => {
    if (isToldByLeader(list) || list.leader === formatAddress(end.address)) return undefined;
    listFromFollower = list;
    return { leader: parseAddress(list.leader) };
  };
  const timeoutMs = timeoutOf(options, core.timeoutMs);
  const patienceMs = Math.min(timeoutMs, membersPatienceMs);
  try {
    return await ask(patienceMs, { redirect });
  } catch (error) {
    if (core.calls.isClosed || options.signal?.aborted) throw error;
    if (listFromFollower !== undefined) return listFromFollower;
    if (timeoutMs === patienceMs || !hasCode(error, "Deadline")) throw error;
  }
  return ask(timeoutMs - patienceMs);
}

export async function sendMemberChange(
  core: ClientCore,
  { promote = [], remove = [], replace = [] }: MemberChange,
  options: CallOptions,
): Promise<void> {
  const change: ChangeMembers = {
    promote: promote.map(namedMember),
    remove: remove.map(namedMember),
    replace: replace.map((pair) => ({ old: namedMember(pair.old), new: namedMember(pair.new) })),
  };
  await send(core, "change the members", adminCalls.changeMembers, change, options);
}

export function sendPeerUrlChange(core: ClientCore, peer: PeerUrlChange): Promise<void> {
  const change = { promote: [], remove: [], replace: [], peer };
  return send(core, "reserve a member", adminCalls.changeMembers, change, {});
}

export async function sendTransfer(
  core: ClientCore,
  to: string | undefined,
  options: CallOptions,
): Promise<void> {
  const name = "transfer the leadership";
  await send(core, name, adminCalls.transferLeader, to === undefined ? noId : checkNodeId(name, to), options);
}

function send<Request>(
  core: ClientCore,
  name: string,
  call: AdminCall<Request, void>,
  request: Request,
  options: CallOptions,
): Promise<void> {
  checkOptions(name, options, optionsOf.call);
  return core.calls.ask(name, call, request, options, {
    attemptMs: timeoutOf(options, core.timeoutMs),
    silentMs: silentLeaderMs,
  });
}

function namedMember(reference: MemberReference): NamedMember {
  const named = typeof reference === "string" ? { nodeId: reference, address: "" } : reference;
  return { ...named, nodeId: checkNodeId("change the members", named.nodeId) };
}

function checkNodeId(action: string, given: string): string {
  if (/^[0-9a-f]{16}$/i.test(given)) return given.toLowerCase();
  const text = `Cannot ${action}: found ${JSON.stringify(given)}, wanted a node id of 16 hexadecimal digits`;
  throw new KVError("refused", "ErrMembers", text);
}
