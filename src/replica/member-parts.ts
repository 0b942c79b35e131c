import type { StateMachine } from "../kv/state-machine.ts";
import type { Store } from "../leveldb/store.ts";
import type { Raft } from "../raft/raft.ts";
import type { Persister } from "../raftlog/persister.ts";
import type { MemberBoots } from "./boots/member-boots.ts";
import type { Driver } from "./driver.ts";
import type { MemberContext } from "./member-context.ts";
import type { KnownMembers } from "./members/known-members.ts";
import type { PeerReports } from "./peers/peer-reports.ts";
import type { Peers } from "./peers/peers.ts";

/**
 * The stages in which `Replica` builds a member. A part gets the last finished stage, so it cannot name a part that does not
 * exist yet. If it needs a later one, its type has a `late` reference, which it must not use in its constructor.
 */
export interface StorageParts extends MemberContext {
  readonly store: Store;
  readonly persister: Persister;
  readonly machine: StateMachine;
}

export interface ConsensusParts extends StorageParts {
  readonly raft: Raft;
  readonly driver: Driver;
  readonly members: KnownMembers;
  readonly boots: MemberBoots;
}

/** The peers begin to dial at once, so they follow all parts whose construction can fail. */
export interface MemberParts extends ConsensusParts {
  readonly reports: PeerReports;
  readonly peers: Peers;
}

export interface WithLate<Parts> {
  readonly late: () => Parts;
}

export type BeforePeers = ConsensusParts & WithLate<Pick<MemberParts, "peers">>;
