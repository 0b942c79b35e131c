import type { StateMachine } from "../kv/state-machine.ts";
import type { Store } from "../leveldb/store.ts";
import type { Raft } from "../raft/raft.ts";
import type { Persister } from "../raftlog/persister.ts";
import type { MemberBoots } from "./boots/member-boots.ts";
import type { Driver } from "./driver.ts";
import type { MemberContext } from "./member-context.ts";
import type { KnownMembers } from "./members/known-members.ts";
import type { Peers } from "./peers/peers.ts";

/**
 * The context with the central parts of a member. `Replica` passes itself to its other parts in this form, and each adds the
 * further neighbours that it uses to the type. A constructor may use only the parts that `Replica` has created before it.
 */
export interface MemberParts extends MemberContext {
  readonly store: Store;
  readonly persister: Persister;
  readonly machine: StateMachine;
  readonly raft: Raft;
  readonly driver: Driver;
  readonly members: KnownMembers;
  readonly boots: MemberBoots;
  readonly peers: Peers;
}
