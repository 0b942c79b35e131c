import type { Clock } from "../../env/clock.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Member } from "./members.ts";
import { peerAddressIn } from "./profile.ts";

/** The new address of a member that has moved. It overrides the outdated address in the list of members. */
interface Note {
  /** The member's old address. This `Note` applies only while the list of members still has that address. */
  readonly listed: string;
  readonly address: string;
  /**
   * Set after the member was not found at `address`. This node does not try that address again before this time
   * (monotonic clock, in ms).
   */
  readonly notBeforeMs: number | undefined;
}

/**
 * If a member is not found at its new address, this node ignores that address for this many ms. Otherwise this node would
 * keep switching between the old address and the new one.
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

  /** Records that the member was found at this address. Returns whether the address to dial has changed. */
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

  /** Records that a dial did not find the member at this address. Returns whether the address to dial has changed. */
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
