import { type Address, formatAddress, parseAddress } from "../../lib/address.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import type { ByteWriter } from "../../lib/codec.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import { noId } from "../../rpc/hello.ts";
import { type ChangeMembers, encodeChangeMembers, type NamedMember } from "../../rpc/member-messages.ts";
import { type Method, method } from "../../rpc/method.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import { type CallOptions, timeoutOf } from "../call-options.ts";
import { attemptTimeoutMs, membersPatienceMs } from "../client-limits.ts";
import { KVError } from "../kv-error.ts";
import type { LeaderRequest } from "../leader/leader-call.ts";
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

const listRequest: LeaderRequest<MemberList> = {
  name: "list the members",
  method: method.members,
  write: () => {},
  read: (body) => memberListOf(fromUtf8(body.bytes())),
  attemptMs: attemptTimeoutMs,
};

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
    checkOptions("list the members", options, optionsOf.call);
    let listFromFollower: MemberList | undefined;
    const redirect = (list: MemberList, end: ClientEnd): { leader: Address | undefined } | undefined => {
      if (isToldByLeader(list) || list.leader === formatAddress(end.address)) return undefined;
      listFromFollower = list;
      return { leader: parseAddress(list.leader) };
    };
    const timeoutMs = timeoutOf(options, this.#timeoutMs);
    const patienceMs = Math.min(timeoutMs, membersPatienceMs);
    try {
      return (await this.#calls.call({ ...listRequest, redirect }, patienceMs, options.signal)).payload;
    } catch (error) {
      if (this.#calls.isClosed || options.signal?.aborted) throw error;
      if (listFromFollower !== undefined) return listFromFollower;
      if (timeoutMs === patienceMs || !(error instanceof KVError) || error.code !== "Deadline") throw error;
    }
    return (await this.#calls.call(listRequest, timeoutMs - patienceMs, options.signal)).payload;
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
    await this.#change("change the members", method.changeMembers, options, (body) =>
      encodeChangeMembers(body, change),
    );
  }

  async transferLeadership(to: string | undefined, options: CallOptions): Promise<void> {
    const name = "transfer the leadership";
    const id = to === undefined ? noId : checkNodeId(name, to);
    await this.#change(name, method.transferLeader, options, (body) => body.id(id));
  }

  async #change(
    name: string,
    number: Method,
    options: CallOptions,
    write: (body: ByteWriter) => void,
  ): Promise<void> {
    checkOptions(name, options, optionsOf.call);
    const timeoutMs = timeoutOf(options, this.#timeoutMs);
    const request = {
      name,
      method: number,
      write,
      read: () => {},
      attemptMs: timeoutMs,
      isChange: true,
    } as const;
    await this.#calls.call(request, timeoutMs, options.signal);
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
