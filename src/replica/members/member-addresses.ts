import { type Address, formatAddress, parseAddress, parseFindableAddress } from "../../address/address.ts";
import { parsePeerUrl } from "../../address/member-url.ts";
import { type ListedServer, peerAddressOf } from "../../config/config.ts";
import type { NodeId } from "../../raft/types.ts";
import type { UsedParts } from "../member-parts.ts";
import { AddressBook } from "./address-book.ts";
import { searchMembers } from "./member-search.ts";
import type { Member } from "./members.ts";
import { joinAddressOf, ownServer, peerAddressIn } from "./profile.ts";

type Neighbours = UsedParts<
  "env" | "clock" | "config" | "scope" | "identity" | "accepted" | "members" | "boots" | "peers"
>;

/**
 * Chooses the address at which this node dials each member. Normally this is the address in the list of members. If the
 * member has moved, it is the newly discovered address. A node may have one address for peers and another for clients.
 * Methods with `client` in their name use the address for clients; all others use the address for peers.
 *
 * An address does not identify a member; only the node id does. Two members may swap addresses, or a new node may take the
 * address of a dead one.
 */
export class MemberAddresses {
  readonly #replica: Neighbours;
  readonly #own: string;
  readonly #book: AddressBook;

  constructor(replica: Neighbours) {
    this.#replica = replica;
    this.#own = formatAddress(peerAddressOf(ownServer(replica.config)));
    this.#book = new AddressBook(replica.clock);
    searchMembers(
      replica,
      () => this.#places(),
      (id, address) => this.met(id, address),
    );
  }

  addressOf(member: Member): string {
    return member.nodeId === this.#replica.identity.nodeId ? this.#own : this.#book.addressOf(member);
  }

  /**
   * Returns the address at which clients reach a member. If the member has moved, returns its new address even before the
   * list of members is updated.
   */
  clientAddressOf(member: Member): string {
    const { identity, config, accepted, boots } = this.#replica;
    const address = ownServer(config);
    if (member.nodeId === identity.nodeId) return address.clientAddress ?? formatAddress(address);
    const place = this.#book.addressOf(member);
    return place === peerAddressIn(member)
      ? member.address
      : (accepted.clientAddressOf(member.nodeId, boots.admittedBoot(member.nodeId) ?? "") ?? place);
  }

  /**
   * Where this node asks to join: at all members and all configured servers but itself. A node with peer URLs uses their
   * peer addresses, and any other their client addresses.
   */
  get joinAddresses(): readonly Address[] {
    const { config, members, identity } = this.#replica;
    const others = members.inForce.list.filter((member) => member.nodeId !== identity.nodeId);
    const address = ownServer(config);
    const nameOf = (server: ListedServer) => formatAddress(joinAddressOf(address, server));
    const known = others.map((member) =>
      address.peerUrls === undefined ? this.clientAddressOf(member) : this.addressOf(member),
    );
    return [...new Set([...known, ...config.servers.map(nameOf)])]
      .filter((name) => name !== nameOf(address))
      .flatMap((name) => parseAddress(name) ?? []);
  }

  /**
   * Records `address` as a peer's current address, unless this node's connection to the peer already works. Call it when the
   * peer has announced the address in a handshake, or when this node has reached the peer at that address.
   */
  met(nodeId: NodeId, address: string | undefined): void {
    const member = this.#find(nodeId);
    if (member === undefined || address === undefined || address === this.#own) return;
    if (this.#replica.peers.isMet(nodeId)) return;
    const isAddress = parseFindableAddress(address) !== undefined;
    if (isAddress && this.#book.found(member, address)) this.#changed();
  }

  /**
   * Whether the peer has told this node that it listens somewhere other than `address`. Such a peer may still be running,
   * even if nothing listens at `address`.
   */
  hasMoved(nodeId: NodeId, address: string): boolean {
    const announced = this.announcedBy(nodeId);
    return announced !== undefined && announced !== address;
  }

  /**
   * Called when this node has dialled `address` and has not reached `nodeId`. `found` is the node that answered instead, if
   * any.
   */
  missed(nodeId: NodeId, address: string, found: NodeId | undefined): void {
    if (found !== undefined) this.met(found, address);
    const member = this.#find(nodeId);
    if (member === undefined) return;
    if (this.#book.missed(member, address)) return this.#changed();
    const announced = this.announcedBy(nodeId);
    if (announced !== undefined && announced !== address) this.met(nodeId, announced);
  }

  #find(nodeId: NodeId): Member | undefined {
    if (nodeId === this.#replica.identity.nodeId) return undefined;
    return this.#replica.members.inForce.list.find((member) => member.nodeId === nodeId);
  }

  /**
   * Returns the addresses at which to search for members that may have moved. Returns none if all members are connected.
   *
   * The addresses come from the settings and the member list. Two kinds are left out: this node's current address, and the
   * addresses that this node already dials. This node's former address may be included, because another member may use it
   * now.
   */
  #places(): readonly Address[] {
    const { members, config, identity, peers } = this.#replica;
    const others = members.inForce.list.filter((member) => member.nodeId !== identity.nodeId);
    if (others.every((member) => peers.isMet(member.nodeId))) return [];
    const dialled = new Set(others.map((member) => this.addressOf(member)));
    const names = new Set([
      ...config.servers.map((server) => formatAddress(peerAddressOf(server))),
      ...members.inForce.list.map(peerAddressIn),
      ...others.flatMap(({ peerUrls = [] }) => peerUrls.map((url) => formatAddress(parsePeerUrl(url)!))),
    ]);
    return [...names]
      .filter((name) => name !== this.#own && !dialled.has(name))
      .flatMap((name) => parseAddress(name) ?? []);
  }

  /** Returns the `host:port` that the current process of a peer announced when it dialled this node. */
  announcedBy(nodeId: NodeId): string | undefined {
    const { accepted, boots } = this.#replica;
    return accepted.addressOf(nodeId, boots.admittedBoot(nodeId) ?? "");
  }

  /** The update is deferred, because it may close the very `Peer` whose callback is running now. */
  #changed(): void {
    const { clock, peers, members } = this.#replica;
    clock.soon(() => peers.update(members.others));
  }
}
