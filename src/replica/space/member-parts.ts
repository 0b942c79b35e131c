import type { Scope } from "../../env/tasks/scope.ts";
import type { StateMachine } from "../../kv/state-machine.ts";
import type { Store } from "../../leveldb/store.ts";
import type { Raft } from "../../raft/raft.ts";
import type { Persister } from "../../raftlog/persister.ts";
import type { MemberBoots } from "../boots/member-boots.ts";
import type { Driver } from "../driver.ts";
import type { Identity } from "../folder/identity.ts";
import type { KnownMembers } from "../members/known-members.ts";
import type { Peers } from "../peers/peers.ts";

/** The parts of a replica that the classes of this folder use. Some do not exist yet when those are constructed. */
export interface MemberParts {
  readonly identity: Identity;
  readonly jobs: Scope;
  readonly store: Store;
  readonly log: Persister;
  readonly machine: StateMachine;
  readonly raft: Raft;
  readonly driver: Driver;
  readonly members: KnownMembers;
  readonly boots: MemberBoots;
  readonly peers: Peers;
}
