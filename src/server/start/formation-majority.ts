import type { Clock } from "../../env/clock.ts";
import type { NodeId } from "../../raft/types.ts";
import type { FormReplies, FormReply, FormRequest } from "./formation-messages.ts";

/** A majority waits this many ms for the other servers: they may be starting, or be slow to tell of their data. */
const waitForAllMs = 5000;
/** Each later place waits this many ms longer, so that two proposers do not collide again and again. */
const staggerMs = 250;

/** Decides when an empty folder proposes a cluster of fewer than all listed servers. */
export class Majority {
  /** The places whose last answer told of data. Silence does not clear them: such a server may only be restarting. */
  readonly placesWithData = new Set<number>();
  readonly #clock: Clock;
  /** The node at each place that has reached this server. One that only answers could never learn the outcome. */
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

  /** Returns the places of the servers because of which no majority may form a cluster. */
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
    // A server that meets itself at another address has taken the place of another server.
    const isMisplaced = all.some(({ nodeId }) => nodeId === own.nodeId);
    const mayPropose = isMajority && isLowest && !isMisplaced && this.objectors(replies).length === 0;
    const nowMs = this.#clock.monotonicMs();
    const sinceMs = this.#presentSinceMs ?? nowMs;
    const isDue = mayPropose && nowMs - sinceMs >= waitForAllMs + staggerMs * own.place;
    this.#presentSinceMs = mayPropose && !isDue ? sinceMs : undefined;
    return isDue ? present : undefined;
  }
}
