import type { Clock } from "../../env/clock.ts";
import type { NodeId } from "../../raft/types.ts";
import type { FormReplies, FormReply, FormRequest } from "./formation-messages.ts";

/**
 * Before a majority forms a cluster, it waits this many ms for the other servers, which may be starting or may have data.
 */
const waitForAllMs = 5000;
/** Each later server in the list waits this many ms longer before it proposes, so that proposals do not keep colliding. */
const staggerMs = 250;

/** Decides when an empty directory proposes a cluster of fewer than all listed servers. */
export class Majority {
  /**
   * The list positions of the servers whose last answer reported data. One that falls silent stays here: it may be
   * restarting.
   */
  readonly placesWithData = new Set<number>();
  readonly #clock: Clock;
  /**
   * The node id of each server that has reached this one, by list position. A server that can only answer, and not ask,
   * could never learn that the cluster was formed.
   */
  readonly #askers = new Map<number, NodeId>();
  #presentSinceMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  asked({ place, nodeId }: FormRequest): void {
    this.#askers.set(place, nodeId);
  }

  heard(replies: FormReplies): void {
    for (const [place, { state, backup, stance }] of replies)
      if (state === "formed" || backup !== "" || stance === "importing") this.placesWithData.add(place);
      else this.placesWithData.delete(place);
  }

  /**
   * Returns the list positions of the servers that keep a majority from forming a cluster, for example because they have
   * data.
   */
  objectors(replies: FormReplies): number[] {
    const unwilling = [...replies].flatMap(([place, { stance }]) => (stance === "majority" ? [] : place));
    return [...new Set([...this.placesWithData, ...unwilling])];
  }

  /** Returns the other voters, if it is time for the server `own` to propose. `count` is the length of the list. */
  dueVoters(
    own: Pick<FormReply, "place" | "nodeId">,
    count: number,
    replies: FormReplies,
  ): FormReply[] | undefined {
    const all = [...replies.values()];
    const present = all.filter(
      ({ accepted, state, place, nodeId }) =>
        accepted && state === "alone" && this.#askers.get(place) === nodeId,
    );
    const isMajority = 2 * (present.length + 1) > count;
    const isLowest = present.every(({ place }) => place > own.place);
    // If this server's own id answers at another server's address, it is using the wrong entry of the list of servers.
    const isMisplaced = all.some(({ nodeId }) => nodeId === own.nodeId);
    const mayPropose = isMajority && isLowest && !isMisplaced && this.objectors(replies).length === 0;
    const nowMs = this.#clock.monotonicMs();
    const sinceMs = this.#presentSinceMs ?? nowMs;
    const isDue = mayPropose && nowMs - sinceMs >= waitForAllMs + staggerMs * own.place;
    this.#presentSinceMs = mayPropose && !isDue ? sinceMs : undefined;
    return isDue ? present : undefined;
  }
}
