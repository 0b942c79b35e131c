import { isQuorum, isVoter } from "../../raft/quorum.ts";
import type { Index, NodeId } from "../../raft/types.ts";
import { isEqualTo, plentyBytes, tombstoneFactor, unitBytesOn } from "./budget.ts";
import type { LogRetentionParts } from "./log-retention.ts";
import type { PeerDisks } from "./peer-disks.ts";
import type { SpaceVerdict, Work } from "./space-rules.ts";
import { offerBeside } from "./standing.ts";

const refreshEveryMs = 1_000;
/** Bounds the list of admitted commands while a voter applies nothing. */
const admittedMax = 1024;

/**
 * A follower sees only the size of an entry, not the tombstones or the kept values that it will write. So a leader whose
 * disk is larger admits those bytes for its followers too, by their reports.
 */
export class SmallerVoters {
  readonly #replica: LogRetentionParts;
  readonly #peers: PeerDisks;
  /** The voters with a clearly smaller disk that could fill, with what they could still write as of `applied`. */
  readonly #voters = new Map<
    NodeId,
    { readonly applied: Index; readonly data: number; readonly deletion: number }
  >();
  #admitted: { readonly bytes: number; readonly index: Index }[] = [];

  constructor(replica: LogRetentionParts, peers: PeerDisks) {
    this.#replica = replica;
    this.#peers = peers;
  }

  get areAny(): boolean {
    return this.#voters.size > 0;
  }

  /** Whether a quorum has space for `storedBytes`. */
  verdictOn(work: Work, storedBytes: number): SpaceVerdict {
    const { raft, peers, identity } = this.#replica;
    const fits = (admitted: readonly { bytes: number; index: Index }[]): boolean =>
      isQuorum(raft.configuration, (id) => {
        const voter = this.#voters.get(id);
        if (voter === undefined) return id === identity.nodeId || peers.isMet(id);
        const bytes = admitted.reduce(
          (sum, each) => sum + (each.index > voter.applied ? each.bytes : 0),
          storedBytes,
        );
        return tombstoneFactor * bytes <= (work === "data" ? voter.data : voter.deletion);
      });
    return storedBytes === 0 || !this.areAny || fits(this.#admitted) ? "now" : fits([]) ? "soon" : "never";
  }

  proposed(index: Index, storedBytes: number): void {
    if (storedBytes > 0 && this.areAny) this.#admitted.push({ bytes: storedBytes, index });
  }

  tick(nowMs: number): void {
    const { raft, space, peers } = this.#replica;
    const {
      fileSystems: [own],
      storeBytes,
    } = space.status;
    this.#voters.clear();
    for (const [id, { report: { disk, applied = 0 } = {} }] of this.#peers.all) {
      const offeredBytes = (disk && offerBeside(own!, disk)) ?? Infinity;
      const mayFill =
        !isEqualTo(own!.offeredBytes)(offeredBytes) && offeredBytes < plentyBytes + 2 * storeBytes;
      if (!mayFill || !isVoter(raft.configuration, id) || !peers.isMet(id)) continue;
      this.#peers.refresh(id, refreshEveryMs, nowMs);
      const { freeBytes, rootBytes = 0, reservedBytes, writableBytes } = disk!.fileSystems[0]!;
      const data = Math.max(0, Math.min(writableBytes, freeBytes + rootBytes - reservedBytes));
      // A full voter that is in limits deletions through `PeerDisks.leastOfFull`.
      const isLimiting = this.#peers.all.get(id)!.full !== undefined && disk!.deletableBytes !== undefined;
      this.#voters.set(id, {
        applied,
        data,
        deletion: isLimiting ? Infinity : data + unitBytesOn(offeredBytes),
      });
    }
    const oldest = Math.min(...this.#voters.values().map(({ applied }) => applied));
    this.#admitted = raft.isLeader
      ? this.#admitted.filter(({ index }) => index > oldest).slice(-admittedMax)
      : [];
  }
}
