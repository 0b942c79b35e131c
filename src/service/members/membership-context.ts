import type { Logger, ServerConfig } from "../../config/config.ts";
import type { Clock } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import type { NodeId } from "../../raft/types.ts";
import type { SentState } from "../../replica/members/caught-up.ts";
import type { Profile } from "../../replica/members/profile.ts";
import type { Replica } from "../../replica/replica.ts";
import type { Authorizer } from "../access/authorizer.ts";

type Sources = Pick<
  Replica,
  | "addresses"
  | "clock"
  | "driver"
  | "identity"
  | "leaderAddress"
  | "levelRaiser"
  | "members"
  | "peers"
  | "persister"
  | "raft"
  | "reports"
  | "time"
  | "writeMs"
>;

/** What the parts of `MemberService` share. */
export interface MembershipContext {
  readonly clock: Clock;
  readonly env: Pick<Env, "random32">;
  readonly config: ServerConfig;
  readonly replica: Sources;
  readonly authorizer: Authorizer;
  /** This node's configured addresses and name, and the highest feature level that it supports. */
  readonly profile: Profile;
  /** Returns how many bytes of a snapshot a member has fetched from this node. Undefined if it is not fetching one. */
  readonly stateSentTo: (nodeId: NodeId) => SentState | undefined;
  readonly log: Logger;
}

/** A member counts as gone after it has been silent for this many ms. */
export function silenceMsOf({ config, replica }: MembershipContext): number {
  return 2 * config.timings.electionMaxMs + 2 * replica.writeMs;
}
