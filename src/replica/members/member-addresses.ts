import { type ListedServer, peerAddressOf } from "../../config/config.ts";
import type { Clock } from "../../env/clock.ts";
import type { Net } from "../../env/net/net.ts";
import type { Scope } from "../../env/tasks/scope.ts";
import { type Address, formatAddress, parseAddress, parseFindableAddress } from "../../lib/address.ts";
import { parsePeerUrl } from "../../lib/member-url.ts";
import type { NodeId } from "../../raft/types.ts";
import { AddressBook } from "./address-book.ts";
import { searchMembers } from "./member-search.ts";
import type { Member } from "./members.ts";
import { joinAddressOf, type OwnServer, peerAddressIn } from "./profile.ts";

export interface MemberAddressesOptions {
  readonly scope: Scope;
  readonly env: { readonly clock: Clock; readonly net: Net };
  readonly clusterId: string;
  readonly nodeId: NodeId;
  /** This node's own entry in the setting `servers`. */
  readonly address: OwnServer;
  /** All entries of the setting `servers` in this node's configuration. */
  readonly listed: readonly ListedServer[];
  /** Returns the members in the configuration that Raft uses now. */
  readonly members: () => readonly Member[];
  /** Whether this node has an outgoing connection to the peer, and the handshake has confirmed the peer's node id. */
  readonly isMet: (nodeId: NodeId) => boolean;
  /** Returns the peer address (`host:port`) that a node announced when it dialled this node, or undefined. */
  readonly announcedAddress: (nodeId: NodeId) => string | undefined;
  /** Returns the client address (`host:port`) that a node announced when it dialled this node, or undefined. */
  readonly announcedClientAddress?: (nodeId: NodeId) => string | undefined;
  /** Called when the address at which this node dials a member has changed. */
  readonly changed: () => void;
}

/**
 * Chooses the address at which this node dials each member. Normally this is the address in the list of members. If the
 * member has moved, it is the newly discovered address. A node may have one address for peers and another for clients.
 * Methods with `client` in their name use the address for clients; all others use the address for peers.
 *
 * An address does not identify a member; only the node id does. Two members may swap addresses, or a new node may take the
 * address of a dead one.
 */
export class MemberAddresses {
  readonly #options: MemberAddressesOptions;
  readonly #own: string;
  readonly #book: AddressBook;

  constructor(options: MemberAddressesOptions) {
    this.#options = options;
    this.#own = formatAddress(peerAddressOf(options.address));
    this.#book = new AddressBook(options.env.clock);
    searchMembers({ ...options, places: () => this.#places(), met: (id, address) => this.met(id, address) });
  }

  addressOf(member: Member): string {
    return member.nodeId === this.#options.nodeId ? this.#own : this.#book.addressOf(member);
  }

  /**
   * Returns the address at which clients reach a member. If the member has moved, returns its new address even before the
   * list of members is updated.
   */
  clientAddressOf(member: Member): string {
    const { nodeId, address, announcedClientAddress } = this.#options;
    if (member.nodeId === nodeId) return address.clientAddress ?? formatAddress(address);
    const place = this.#book.addressOf(member);
    return place === peerAddressIn(member)
      ? member.address
      : (announcedClientAddress?.(member.nodeId) ?? place);
  }

  /**
   * Where this node asks to join: at all members and all configured servers but itself. A node with peer URLs uses their
   * peer addresses, and any other their client addresses.
   */
  get joinAddresses(): readonly Address[] {
    const { listed, members, nodeId, address } = this.#options;
    const others = members().filter((member) => member.nodeId !== nodeId);
    const nameOf = (server: ListedServer) => formatAddress(joinAddressOf(address, server));
    const known = others.map((member) =>
      address.peerUrls === undefined ? this.clientAddressOf(member) : this.addressOf(member),
    );
    return [...new Set([...known, ...listed.map(nameOf)])]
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
    if (this.#options.isMet(nodeId)) return;
    const isAddress = parseFindableAddress(address) !== undefined;
    if (isAddress && this.#book.found(member, address)) this.#options.changed();
  }

  /**
   * Whether the peer has told this node that it listens somewhere other than `address`. Such a peer may still be running,
   * even if nothing listens at `address`.
   */
  hasMoved(nodeId: NodeId, address: string): boolean {
    const announced = this.#options.announcedAddress(nodeId);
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
    if (this.#book.missed(member, address)) return this.#options.changed();
    const announced = this.#options.announcedAddress(nodeId);
    if (announced !== undefined && announced !== address) this.met(nodeId, announced);
  }

  #find(nodeId: NodeId): Member | undefined {
    if (nodeId === this.#options.nodeId) return undefined;
    return this.#options.members().find((member) => member.nodeId === nodeId);
  }

  /**
   * Returns the addresses at which to search for members that may have moved. Returns none if all members are connected.
   *
   * The addresses come from the settings and the member list. Two kinds are left out: this node's current address, and the
   * addresses that this node already dials. This node's former address may be included, because another member may use it
   * now.
   */
  #places(): readonly Address[] {
    const { members, listed, nodeId, isMet } = this.#options;
    const others = members().filter((member) => member.nodeId !== nodeId);
    if (others.every((member) => isMet(member.nodeId))) return [];
    const dialled = new Set(others.map((member) => this.addressOf(member)));
    const names = new Set([
      ...listed.map((server) => formatAddress(peerAddressOf(server))),
      ...members().map(peerAddressIn),
      ...others.flatMap(({ peerUrls = [] }) => peerUrls.map((url) => formatAddress(parsePeerUrl(url)!))),
    ]);
    return [...names]
      .filter((name) => name !== this.#own && !dialled.has(name))
      .flatMap((name) => parseAddress(name) ?? []);
  }
}
