import type { MemberChange, MemberReference } from "../../../src/client/kv-client.ts";
import { assert } from "../../../src/lib/assert.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import type { Members } from "../../../src/replica/members/members.ts";
import { recordsOf } from "../../../src/replica/members/members.ts";

/**
 * Checks that each decided change of the members was requested. A wrong command counts as requested, but only for its
 * exact meaning: a request to replace a voter is not a request to remove it.
 */
export class ChangeChecker {
  readonly #promoted = new Set<string>();
  readonly #removed = new Set<string>();
  /** Pairs of node ids: `old new`. */
  readonly #replaced = new Set<string>();
  /** The last configuration that was not a part of a change in progress. */
  #settled: Members | undefined;
  /** How often a member got another address, and how often two members had the same address. */
  addressChanges = 0;
  sharedAddresses = 0;
  claims = 0;
  claimedVoters = 0;

  /** Called before the change is requested. */
  asked({ promote = [], remove = [], replace = [] }: MemberChange): void {
    for (const each of promote) this.#promoted.add(idOf(each));
    for (const each of remove) this.#removed.add(idOf(each));
    for (const pair of replace) this.#replaced.add(`${idOf(pair.old)} ${idOf(pair.new)}`);
  }

  /** Called with each decided configuration, in order. */
  decided(members: Members): void {
    if (members.outgoing.length > 0) return;
    const before = this.#settled;
    this.#settled = members;
    // The list of servers is the request for the founders that were absent.
    if (before === undefined) return this.asked({ promote: members.reserved.map(({ nodeId }) => nodeId) });
    this.#count(before, members);
    this.#noteSuccessions(before);
    this.#checkReservations(before, members);
    const come = members.incoming.filter((id) => !before.incoming.includes(id));
    const gone = before.list.map(({ nodeId }) => nodeId).filter((id) => !isIn(members, id));
    for (const id of come) {
      const isAsked = this.#promoted.has(id) || gone.some((old) => this.#replaced.has(`${old} ${id}`));
      assert(isAsked, `${id} became a voter without a request`);
    }
    for (const id of gone) {
      const isAsked = this.#removed.has(id) || come.some((next) => this.#replaced.has(`${id} ${next}`));
      assert(isAsked, `${id} was removed without a request: ${members.incoming.length} voters are left`);
    }
  }

  #checkReservations(before: Members, after: Members): void {
    for (const { nodeId, claimant, role } of after.list) {
      const earlier = before.list.find((member) => member.nodeId === nodeId);
      if (earlier?.wantsVote && role === "voter") this.claimedVoters++;
      if (claimant === undefined || claimant === earlier?.claimant) continue;
      assert(earlier === undefined, `${nodeId} was claimed twice`);
      assert(
        before.reserved.some((member) => member.nodeId === nodeId),
        `${nodeId} was claimed without a reservation`,
      );
      this.claims++;
    }
    for (const { nodeId } of before.reserved) {
      const count = recordsOf(after).filter((member) => member.nodeId === nodeId).length;
      assert(
        count === 1 || this.#removed.has(nodeId),
        `the reserved member ${nodeId} is listed ${count} times`,
      );
    }
  }

  /** A server with `rejoin` asks to replace its predecessor, and the learners of its earlier attempts. */
  #noteSuccessions(before: Members): void {
    for (const { nodeId, role, replaces } of before.list) {
      if (role !== "learner" || replaces === undefined) continue;
      this.#replaced.add(`${replaces} ${nodeId}`);
      this.#removed.add(nodeId);
    }
  }

  #count(before: Members, { list }: Members): void {
    const addressOf = new Map(before.list.map(({ nodeId, address }) => [nodeId, address]));
    const hasMoved = ({ nodeId, address }: Members["list"][number]) =>
      addressOf.has(nodeId) && addressOf.get(nodeId) !== address;
    this.addressChanges += list.filter(hasMoved).length;
    if (new Set(list.map(({ address }) => address)).size < list.length) this.sharedAddresses++;
  }
}

function isIn({ list }: Members, id: NodeId): boolean {
  return list.some(({ nodeId }) => nodeId === id);
}

function idOf(reference: MemberReference): string {
  return typeof reference === "string" ? reference : reference.nodeId;
}
