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
 * The stages in which `Replica` builds a member. A part names what it uses of the finished stages. If it needs a
 * later part, its type has a `late` reference, which it must not use in its constructor.
 */
export interface StorageParts extends MemberContext {
  readonly store: Store;
  readonly persister: Persister;
  readonly machine: StateMachine;
}

export interface MemberParts extends StorageParts {
  readonly raft: Raft;
  readonly driver: Driver;
  readonly members: KnownMembers;
  readonly boots: MemberBoots;
  readonly peers: Peers;
  readonly reports: PeerReports;
}

/** The parts that one class uses. */
export type UsedParts<Names extends keyof MemberParts> = Pick<MemberParts, Names>;
