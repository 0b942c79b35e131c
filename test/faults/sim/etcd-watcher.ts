import { assert } from "../../../src/lib/assert.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { WatchChecker } from "../history/watch-checker.ts";
import type { GrpcConnection } from "./grpc-connection.ts";
import type { StateChecker } from "./state-checker.ts";

/** Returns a key of etcd's API as the library's event of its last change. */
export function eventOf({ key, value, createRevision, modRevision, version }) {
  const [created, modified, count] = [createRevision, modRevision, version].map(Number);
  const change =
    count === 0 ? { type: "delete" } : { type: "put", record: { value, created, modified, count } };
  return { ...change, keyText: fromUtf8(key), revision: modified };
}

/** etcd's events do not tell an expiry from a deletion. */
export function checkerOf({ versions }: StateChecker, span, from: number): WatchChecker {
  return new WatchChecker({ versions, expiredRevisions: new Set() }, { ...span, previous: false }, from);
}

/** Watches that share a stream, and resume on the next one as those of etcd's client do. */
export class EtcdWatcher {
  events = 0;
  readonly #state: StateChecker;
  readonly #watches;

  constructor(state: StateChecker, spans) {
    this.#state = state;
    this.#watches = spans.map((span) => ({
      span,
      checker: checkerOf(state, span, state.versions.revision + 1),
    }));
  }

  hasReached(revision: number): boolean {
    return this.#watches.every(({ checker }) => checker.next > revision);
  }

  /** Returns the call. */
  resumeOn(connection: GrpcConnection, isCatchingUp: boolean) {
    const begun = new Set();
    const call = connection.open(
      "Watch",
      ({ watchId, created, canceled, compactRevision, header, events }) => {
        const watch = this.#watches[Number(watchId) - 1];
        if (canceled) {
          begun.clear();
          if (compactRevision > 0) this.#compacted(watch, Number(compactRevision));
          call.cancel();
        } else if (created) begun.add(watch);
        else if (watch === undefined)
          for (const { checker } of begun) checker.check({ revision: Number(header.revision), events });
        else
          for (const [revision, some] of Map.groupBy(
            events.map(({ kv }) => eventOf(kv)),
            (event) => event.revision,
          ))
            watch.checker.check({ revision, events: some });
        this.events += events.length;
      },
    );
    for (const [at, { span, checker }] of this.#watches.entries()) {
      // A stream gets no progress while any of its watches starts in the future.
      if (isCatchingUp && checker.next > this.#state.versions.revision) continue;
      const numbers = { watchId: BigInt(at + 1), startRevision: BigInt(checker.next) };
      call.send({ createRequest: { key: span.start, rangeEnd: span.end, ...numbers } });
    }
    return call;
  }

  #compacted(watch, oldest: number): void {
    const { next } = watch.checker;
    assert(
      next <= this.#state.compactRevision,
      `a watch from ${next} ends only if that revision is compacted`,
    );
    assert(oldest > next, `a watch from ${next} is told a later revision to resume from, not ${oldest}`);
    watch.checker = checkerOf(this.#state, watch.span, oldest);
  }
}
