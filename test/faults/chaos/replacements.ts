import {
  type KVClient,
  KVError,
  type MemberChange,
  type MemberStatus,
} from "../../../src/client/kv-client.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { messageOf } from "../../../src/lib/error.ts";
import { namesOf } from "./fault.ts";
import type { Nodes } from "./nodes.ts";
import { sleep } from "./sleep.ts";

export interface ReplacementsOptions {
  readonly nodes: Nodes;
  readonly prng: Prng;
  /** Adds one more server and returns its index. Does not start it. */
  readonly grow: () => number;
  readonly tell: (line: string) => void;
}

/** The shortest time between two replacements, in ms. */
const restMsMin = 500;
const restMsMax = 4_000;

/** The time between two attempts, in ms. Most of them fail while there is no majority. */
const retryMs = 100;
/** A new server becomes a voter when it lacks at most this number of entries. */
const lagMax = 200;
/** A removed node must end within this time, in ms, when no fault holds it. */
const endMsMax = 30_000;

/**
 * Replaces one server after the other during the faults. A new server joins, catches up and becomes a voter. An old one
 * is removed in the same change or in a second one. A failed request is sent again, as an operator would do.
 */
export class Replacements {
  readonly #options: ReplacementsOptions;
  readonly #client: KVClient;
  /** The number of replacements that were begun. */
  begun = 0;
  done = 0;

  constructor(options: ReplacementsOptions) {
    this.#options = options;
    this.#client = options.nodes.cluster.client({ timeoutMs: 2_000 });
  }

  /** Replaces servers until the signal. Throws when a removed node does not end. */
  async run(signal: AbortSignal): Promise<void> {
    const { nodes, prng } = this.#options;
    for (;;) {
      await sleep(prng.int(restMsMin, restMsMax), signal);
      if (signal.aborted) return;
      const old = prng.pick(nodes.members);
      this.begun++;
      await this.#replace(old, signal);
      if (signal.aborted) return;
      this.done++;
    }
  }

  async #replace(old: number, signal: AbortSignal): Promise<void> {
    const { nodes, prng, grow, tell } = this.#options;
    const place = grow();
    const isAtOnce = prng.chance(1, 2);
    tell(`replace ${namesOf([old])} by ${namesOf([place])}${isAtOnce ? ", at once" : ""}`);
    nodes.join(place, old);
    if (!isAtOnce) await this.#until(signal, (members) => this.#promotion(members, place));
    if (signal.aborted) return;
    nodes.expectEnd(old);
    await this.#until(signal, (members) => this.#exchange(members, old, place));
    if (signal.aborted) return;
    nodes.becameVoter(place);
    const startMs = performance.now();
    while (!nodes.isGone(old) && !signal.aborted) {
      if (nodes.isHeld(old)) await nodes.released(old, signal);
      else if (performance.now() - startMs > endMsMax)
        throw new Error(`${namesOf([old])} was removed and does not end:\n${nodes.logOf(old).slice(-3000)}`);
      await sleep(retryMs, signal);
    }
    tell(`${namesOf([place])} has replaced ${namesOf([old])}`);
  }

  /** Returns the next change, undefined when the server is a voter, or an empty change when the server is not ready yet. */
  #promotion(members: readonly MemberStatus[], place: number): MemberChange | undefined {
    const member = this.#memberAt(members, place);
    if (member?.role === "voter") return undefined;
    return isReady(member) ? { promote: [member.nodeId] } : {};
  }

  #exchange(members: readonly MemberStatus[], old: number, place: number): MemberChange | undefined {
    const [leaving, coming] = [this.#memberAt(members, old), this.#memberAt(members, place)];
    if (leaving === undefined && coming?.role === "voter") return undefined;
    if (coming?.role !== "voter" && !isReady(coming)) return {};
    return {
      promote: coming?.role === "learner" ? [coming.nodeId] : [],
      remove: leaving === undefined ? [] : [leaving.nodeId],
    };
  }

  #memberAt(members: readonly MemberStatus[], place: number): MemberStatus | undefined {
    return members.find(({ address }) => address === this.#options.nodes.cluster.address(place));
  }

  /** Sends changes to the leader until `next` returns undefined, or until the signal. */
  async #until(
    signal: AbortSignal,
    next: (members: readonly MemberStatus[]) => MemberChange | undefined,
  ): Promise<void> {
    while (!signal.aborted) {
      try {
        const change = next((await this.#client.members()).members);
        if (change === undefined) return;
        if ((change.promote?.length ?? 0) + (change.remove?.length ?? 0) > 0)
          await this.#client.changeMembers(change);
      } catch (error) {
        if (!(error instanceof KVError))
          throw new Error(`Cannot change the members: ${messageOf(error)}`, { cause: error });
      }
      await sleep(retryMs, signal);
    }
  }
}

function isReady(member: MemberStatus | undefined): member is MemberStatus {
  return member?.role === "learner" && member.lag !== undefined && member.lag <= lagMax;
}
