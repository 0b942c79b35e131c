/**
 * Finds out whether the members of the cluster hold the same state. Each node keeps a rolling hash over everything that
 * it has applied (see state-machine.ts). After every `everyEntries` entries it sends the hash to the other nodes:
 *
 *     state hash = index varint, hash u32
 *
 * If a majority agrees on a hash and this node's hash differs, this node's memory, disk or program is at fault. The node
 * stops, and reports the range of entries in which it diverged. A lost message does no harm, because later hashes reveal
 * the same difference.
 *
 * A node trusts only hashes that arrive on its outgoing connections. Any process can connect and claim to be a member, but
 * only the real member answers at the member's address.
 */
import type { ByteReader } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";
import { isQuorum, isVoter } from "../raft/quorum.ts";
import type { Index, NodeId } from "../raft/types.ts";
import { method } from "../rpc/method.ts";
import type { UsedParts } from "./member-parts.ts";

type Neighbours = UsedParts<"config" | "identity" | "directory" | "accepted" | "failed" | "raft">;

/**
 * The maximum number of log indexes for which a node keeps state hashes (its own and its peers'). Above this limit, it drops
 * the hashes of the lowest index. A node that lags far behind therefore compares nothing until it catches up: its peers'
 * hashes for higher indexes fill all places, and its own hashes are dropped at once.
 */
const checkpointsMax = 64;

export class CorruptionCheck {
  readonly #replica: Neighbours;
  /** For each log index, the hash of each node's state after the node had applied that entry. This node is included. */
  readonly #hashes = new Map<Index, Map<NodeId, number>>();
  /** The highest log index at which this node had the same state hash as a majority. Used only in the error message. */
  #agreedIndex = 0;

  constructor(replica: Neighbours) {
    this.#replica = replica;
  }

  /**
   * Called after each applied entry, with the hash of the state. If `index` is a multiple of `everyEntries`, sends the hash
   * to the peers, and compares it with their hashes for the same index.
   */
  applied(index: Index, hash: number): void {
    const { config, identity, accepted } = this.#replica;
    const everyEntries = config.limits.agreementEntries;
    if (everyEntries === 0 || index % everyEntries !== 0) return;
    this.#note(index, identity.nodeId, hash);
    accepted.tellBack(method.stateHash, (body) => {
      body.varint(index);
      body.u32(hash);
    });
    this.#compare(index);
  }

  /**
   * Records a state hash received from a peer, and compares the hashes for its log index. Throws a DecodeError if the
   * message is malformed.
   */
  heard(from: NodeId, reader: ByteReader): void {
    const [index, hash] = [reader.varint(), reader.u32()];
    reader.end();
    // Ignore the hash of a node that is not a voter. It would never be compared, and storing it could evict voters' hashes
    // from `#hashes`.
    if (!isVoter(this.#replica.raft.configuration, from)) return;
    this.#note(index, from, hash);
    this.#compare(index);
  }

  #note(index: Index, nodeId: NodeId, hash: number): void {
    let hashes = this.#hashes.get(index);
    if (hashes === undefined) {
      hashes = new Map();
      this.#hashes.set(index, hashes);
    }
    hashes.set(nodeId, hash);
    if (this.#hashes.size > checkpointsMax) this.#hashes.delete(Math.min(...this.#hashes.keys()));
  }

  #compare(index: Index): void {
    const { identity, raft } = this.#replica;
    const hashes = this.#hashes.get(index);
    const own = hashes?.get(identity.nodeId);
    if (hashes === undefined || own === undefined) return;
    for (const hash of new Set(hashes.values())) {
      if (!isQuorum(raft.configuration, (id) => hashes.get(id) === hash)) continue;
      if (hash === own) this.#agreedIndex = Math.max(this.#agreedIndex, index);
      else this.#quarantine(this.#difference(index, own, hash));
    }
  }

  /**
   * Called when this node's state hash differs from the majority's. Stops the node, and marks its data directory as
   * unusable. Without the mark, the node could restart with the corrupt state, and even become the leader.
   */
  #quarantine(error: KvraftError): void {
    this.#replica.directory.quarantine("state", error.message);
    this.#replica.failed(error);
  }

  #difference(index: Index, own: number, other: number): KvraftError {
    const hex = (hash: number) => hash.toString(16).padStart(8, "0");
    return new KvraftError(
      "CORRUPTION",
      `Cannot go on: the state of this node differs from that of a majority (hash ${hex(own)}, theirs ${hex(other)}) ` +
        `since some entry from ${this.#agreedIndex + 1} to ${index}; its memory, disk or program is at fault: ` +
        "replace the node",
    );
  }
}
