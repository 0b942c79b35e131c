import { Prng } from "../../../src/env/prng.ts";
import { messageOf } from "../../../src/lib/error.ts";
import { type WatchCounts, Watcher } from "../history/watcher.ts";
import type { EventLoop } from "./event-loop.ts";
import type { Plan } from "./plan.ts";
import type { SimClient } from "./sim-client.ts";
import type { StateChecker } from "./state-checker.ts";
import type { Timeline } from "./timeline.ts";

/** At the end, the watchers ask for progress this often, in ms. */
const askEveryMs = 200;

/** The watchers of a world. They use the clients of the world, so all faults of clients hit them, too. */
export class SimWatchers {
  readonly counts: WatchCounts = { watchedEvents: 0, resumedWatches: 0, compactedWatches: 0 };
  readonly #timeline: Timeline;
  readonly #loop: EventLoop;
  readonly #state: StateChecker;
  readonly #watchers: readonly Watcher[];

  constructor(
    { plan, timeline, clients }: { plan: Plan; timeline: Timeline; clients: readonly SimClient[] },
    loop: EventLoop,
    state: StateChecker,
  ) {
    this.#timeline = timeline;
    this.#loop = loop;
    this.#state = state;
    const prng = new Prng(plan.seed);
    const kinds = plan.incidents.map(({ kind }) => kind);
    const options = {
      ...{ versions: state.versions, base: state.versions.revision, counts: this.counts },
      expiredRevisions: state.expiredRevisions,
      // The model has each revision before any client can learn of it.
      known: async () => {},
      compactedMax: () => state.compactRevision,
      excusedCodes: kinds.includes("foreign") ? ["Unreachable"] : [],
      sleep: (ms: number) => new Promise<void>((resolve) => void timeline.after(ms, undefined, resolve)),
    };
    this.#watchers = Array.from(
      { length: plan.watchers ?? 0 },
      () => new Watcher({ ...options, client: prng.pick(clients).client, prng: prng.fork() }),
    );
  }

  start(): void {
    for (const watcher of this.#watchers)
      this.#timeline.after(
        0,
        undefined,
        () => void watcher.run().catch((error) => this.#loop.fail(messageOf(error))),
      );
  }

  /** Throws unless each watcher gets everything up to the present revision within `msMax`. */
  catchUp(msMax: number): void {
    const { revision } = this.#state.versions;
    let behind = this.#watchers;
    if (behind.length === 0) return;
    for (const watcher of behind) watcher.hurry();
    const ask = () => {
      behind = behind.filter((watcher) => !watcher.hasReached(revision));
      if (behind.length > 0) this.#timeline.after(askEveryMs, undefined, ask);
    };
    this.#timeline.after(0, undefined, ask);
    this.#loop.until(
      `every watcher gets all events up to revision ${revision}`,
      msMax,
      () => behind.length === 0,
    );
  }
}
