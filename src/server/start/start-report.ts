/** What a server says about itself until it is a voter. The texts name no file, because anybody may read them. */
import type { JoinAnswer } from "../../api/calls/members.ts";
import { type ConditionDetails, formingMessage, type Messages } from "../../api/conditions.ts";
import type { Logger, ServerConfig } from "../../config/config.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Members } from "../../replica/members/members.ts";
import { nameOf, predecessorOf } from "../../replica/members/succession.ts";

export interface StartState {
  readonly rejoins: boolean;
  readonly nodeId: NodeId;
  readonly isRemoved: boolean;
  /** Whether the directory is open, and has no node yet. */
  readonly isOpen: boolean;
  /** The members, if a node serves. */
  readonly members: Members | undefined;
  /** Present while a standby is seeded: how far the seed has got. */
  readonly seeding: string | undefined;
  /** Present while the server forms a cluster: what it waits for, or "". */
  readonly forming: string | undefined;
  /** The last refusal of the request that is under way. */
  readonly refused: string | undefined;
  /** The last refusal of any request to join. */
  readonly joinRefused: string | undefined;
  /** Present while another cluster dials the node. */
  readonly twoClusters: ConditionDetails | undefined;
}

export const removedStage =
  'This server was removed from its cluster, and waits until "kvraft member sync" reserves its address again';

/** Says how far a rejoin has got; undefined if none is under way. */
export function stageOf({
  rejoins,
  nodeId,
  isRemoved,
  isOpen,
  members,
  forming,
}: StartState): string | undefined {
  if (isRemoved) return removedStage;
  if (!rejoins) return undefined;
  if (members !== undefined) return stageOfLearner(members, nodeId);
  if (forming !== undefined) return `This server waits for ${forming || "the other servers"}`;
  return isOpen
    ? "This server waits to rejoin its cluster, which needs a majority of the voters"
    : "The data directory is corrupt or outdated, and this server waits for approval to set it aside. If no " +
        "majority is left to give it, start the most up-to-date intact member with --force-new-cluster";
}

/** The stage, with the last refusal of another server. */
export function rejoinProblemOf(state: StartState): string | undefined {
  const stage = stageOf(state);
  return stage !== undefined && state.refused && !state.isRemoved ? `${stage}: ${state.refused}` : stage;
}

/** Returns no condition for a member that has nothing to wait for. */
export function startConditionOf(state: StartState): Messages {
  const [problem, { seeding, members, forming, joinRefused, twoClusters }] = [rejoinProblemOf(state), state];
  if (seeding !== undefined) return { Seeding: seeding };
  if (members !== undefined) return { Rejoining: problem, TwoClusters: twoClusters };
  if (twoClusters !== undefined) return { TwoClusters: twoClusters };
  if (problem === undefined && !forming && joinRefused)
    return { Joining: `This server waits to join its cluster: ${joinRefused}` };
  if (forming !== undefined) return { Forming: problem ?? formingMessage };
  return problem === undefined ? { Joining: formingMessage } : { Rejoining: problem };
}

/**
 * The answer to clients while no node serves. Waiting servers ask each other, so a text that quoted the last refusal would
 * grow without end.
 */
export function refusalToClients(state: StartState): string {
  if (state.seeding !== undefined)
    return 'This server is seeding a standby; "kvraft status" shows the progress';
  if (state.twoClusters !== undefined) return state.twoClusters.message;
  return stageOf(state) ?? "The cluster is not formed yet: this server waits for the others";
}

export function warnOfShortList({ rejoin, servers }: ServerConfig, log: Logger): void {
  if (rejoin !== undefined && servers.length < 3)
    log(
      "warn",
      "With rejoin, a lost directory is replaced only by a majority of the other voters, so list at least three servers",
    );
}

/** The log line of a server that the leader has admitted. */
export function joinedLine(answer: JoinAnswer): string {
  const { clusterId, hasPredecessor, claimedId } = answer;
  if (claimedId !== undefined)
    return `this server has claimed the reserved member ${claimedId} of cluster ${clusterId}`;
  const next = hasPredecessor
    ? "it replaces its earlier member when it has caught up"
    : 'make it a voter with "member add" or "member replace"';
  return `this server is a learner of cluster ${clusterId} now; ${next}`;
}

function stageOfLearner(members: Members, nodeId: NodeId): string | undefined {
  const own = members.list.find((member) => member.nodeId === nodeId);
  if (own?.role !== "learner" || own.claimant !== undefined) return undefined;
  const predecessor = predecessorOf(members, own);
  if (predecessor === undefined) return undefined;
  return `This server has rejoined, and replaces ${nameOf(predecessor)} when it has caught up and that member is silent`;
}
