import { adminCalls } from "../../api/admin-calls.ts";
import type { AdminCall } from "../../api/call.ts";
import type { ChangeMembers, NamedMember } from "../../api/calls/members.ts";
import { type Address, formatAddress, parseAddress } from "../../lib/address.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import { noId } from "../../rpc/hello.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import { type CallOptions, timeoutOf } from "../call-options.ts";
import { membersPatienceMs } from "../client-limits.ts";
import { KVError } from "../kv-error.ts";
import type { LeaderCalls } from "../leader/leader-calls.ts";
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
  /** Voters that leave the cluster, each with the learner that takes its place. */
  readonly replace?: readonly { readonly old: MemberReference; readonly new: MemberReference }[];
}

/** Sends the requests that list the members, change them, and transfer the leadership. */
export class MemberCalls {
  readonly #calls: LeaderCalls;
  /** The default time limit of a request, in ms. */
  readonly #timeoutMs: number;

  constructor(calls: LeaderCalls, timeoutMs: number) {
    this.#calls = calls;
    this.#timeoutMs = timeoutMs;
  }

  /** Returns the leader's list of members. If the client does not find the leader in time, returns another member's list. */
  async list(options: CallOptions): Promise<MemberList> {
    const name = "list the members";
    checkOptions(name, options, optionsOf.call);
    const ask = (timeoutMs: number, attempts = {}): Promise<MemberList> =>
      this.#calls.ask(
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
    const timeoutMs = timeoutOf(options, this.#timeoutMs);
    const patienceMs = Math.min(timeoutMs, membersPatienceMs);
    try {
      return await ask(patienceMs, { redirect });
    } catch (error) {
      if (this.#calls.isClosed || options.signal?.aborted) throw error;
      if (listFromFollower !== undefined) return listFromFollower;
      if (timeoutMs === patienceMs || !(error instanceof KVError) || error.code !== "Deadline") throw error;
    }
    return ask(timeoutMs - patienceMs);
  }

  async change(
    { promote = [], remove = [], replace = [] }: MemberChange,
    options: CallOptions,
  ): Promise<void> {
    const change: ChangeMembers = {
      promote: promote.map(namedMember),
      remove: remove.map(namedMember),
      replace: replace.map((pair) => ({ old: namedMember(pair.old), new: namedMember(pair.new) })),
    };
    await this.#change("change the members", adminCalls.changeMembers, change, options);
  }

  async transferLeadership(to: string | undefined, options: CallOptions): Promise<void> {
    const name = "transfer the leadership";
    const id = to === undefined ? noId : checkNodeId(name, to);
    await this.#change(name, adminCalls.transferLeader, id, options);
  }

  #change<Request>(
    name: string,
    call: AdminCall<Request, void>,
    request: Request,
    options: CallOptions,
  ): Promise<void> {
    checkOptions(name, options, optionsOf.call);
    const attemptMs = timeoutOf(options, this.#timeoutMs);
    return this.#calls.ask(name, call, request, options, { attemptMs });
  }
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
