import type { Clock } from "../../env/clock.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Member } from "./members.ts";
import { peerAddressIn } from "./profile.ts";

/** The new address of a member that has moved. It overrides the outdated address in the list of members. */
interface Note {
  /**
   * The member's outdated address, as the list of members shows it. Once the list shows a different address for the member,
   * this whole `Note` is ignored.
   */
  readonly listed: string;
  readonly address: string;
  /**
   * The earliest time (monotonic ms) at which this node may try the new `address` again. It is set when a dial to `address`
   * fails, and the node then goes back to `listed`. Undefined while `address` is in use.
   */
  readonly notBeforeMs: number | undefined;
}

/**
 * How long, in ms, this node ignores a member's new address after it has failed to connect to it. During that time it uses
 * the member's old address, from the list of members. Without this pause, the node would keep switching between the two
 * addresses.
 */
const retryAfterMs = 5_000;

/**
 * Holds the new addresses of members that have moved, until the list of members is updated. This node learns an address
 * from the member's handshake, or by reaching the member there. A wrong address is harmless, because each new
 * connection first verifies the node id.
 */
export class AddressBook {
  readonly #clock: Clock;
  readonly #notes = new Map<NodeId, Note>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the address to dial. */
  addressOf(member: Member): string {
    const note = this.#noteOf(member);
    const listed = peerAddressIn(member);
    return note?.notBeforeMs === undefined ? (note?.address ?? listed) : listed;
  }

  /** Called when this node learns that `member` listens at `address`. Returns true if this changes the address to dial. */
  found(member: Member, address: string): boolean {
    if (address === this.addressOf(member)) return false;
    const note = this.#noteOf(member);
    const isResting = note?.address === address && this.#clock.monotonicMs() < (note.notBeforeMs ?? 0);
    if (isResting) return false;
    const listed = peerAddressIn(member);
    if (address === listed) this.#notes.delete(member.nodeId);
    else this.#notes.set(member.nodeId, { listed, address, notBeforeMs: undefined });
    return true;
  }

  /**
   * Call when a dial to `address` did not reach the member. If `address` is the member's new address, this method switches
   * back to the old address from the list of members, and returns true.
   */
  missed(member: Member, address: string): boolean {
    const note = this.#noteOf(member);
    if (note === undefined || note.notBeforeMs !== undefined || note.address !== address) return false;
    this.#notes.set(member.nodeId, { ...note, notBeforeMs: this.#clock.monotonicMs() + retryAfterMs });
    return true;
  }

  #noteOf(member: Member): Note | undefined {
    const note = this.#notes.get(member.nodeId);
    return note?.listed === peerAddressIn(member) ? note : undefined;
  }
}
