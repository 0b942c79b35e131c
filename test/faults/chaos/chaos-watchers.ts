import type { KVClient, WatchUpdate } from "../../../src/client/kv-client.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { assert } from "../../../src/lib/assert.ts";
import { messageOf } from "../../../src/lib/error.ts";
import { until } from "../../support/wait.ts";
import { modelOfRecord } from "../history/model-of.ts";
import type { Operation } from "../history/operation.ts";
import { type ModelRecord, Versions } from "../history/versions.ts";
import { type WatchCounts, Watcher } from "../history/watcher.ts";

const watchersPerClient = 2;
/** The time limit until all watches have all events, after the last fault. */
const catchUpMsMax = 40_000;

/**
 * One watch follows all keys for the whole run, and so records the one history. That history must have every revision, each
 * acknowledged put once, and the final content of the cluster. Random watchers behind the proxies are compared with it.
 */
export class ChaosWatchers {
  readonly counts: WatchCounts = { watchedEvents: 0, resumedWatches: 0, compactedWatches: 0 };
  readonly versions = new Versions(0);
  readonly #expiredRevisions = new Set<number>();
  readonly #watchers: Watcher[] = [];
  readonly #problems: string[] = [];
  readonly #stop = new AbortController();
  /** Resolves when the history has grown. */
  #grown = Promise.withResolvers<void>();
  #base = 0;

  /** The last revision of the recorded history. */
  get revision(): number {
    return this.versions.revision;
  }

  /** Begins to record with the client `recording`, and to watch with the other clients. */
  async start(recording: KVClient, clients: readonly KVClient[], prng: Prng): Promise<void> {
    const failed = (error: unknown) => void this.#problems.push(`Watch: ${messageOf(error)}`);
    await Promise.race([this.#record(recording).catch(failed), this.#grown.promise]);
    this.#base = this.revision;
    const options = {
      ...{ versions: this.versions, base: this.#base, counts: this.counts },
      expiredRevisions: this.#expiredRevisions,
      known: async (revision: number) => {
        while (this.revision < revision) await this.#grown.promise;
      },
      compactedMax: () => this.revision,
      sleep: (ms: number) => Bun.sleep(ms),
    };
    for (const client of clients)
      for (let count = 0; count < watchersPerClient; count++)
        this.#watchers.push(new Watcher({ ...options, client, prng: prng.fork() }));
    for (const watcher of this.#watchers) watcher.run().catch(failed);
  }

  /** From now on the watchers read without pauses. */
  hurry(): void {
    for (const watcher of this.#watchers) watcher.hurry();
  }

  /** Waits until all watches have caught up with the healed cluster, and returns all problems. */
  async problems(client: KVClient, operations: readonly Operation[]): Promise<string[]> {
    const scan = client.scan();
    const records = await Array.fromAsync(scan);
    const revision = scan.revision!;
    const hasAll = () =>
      this.revision >= revision && this.#watchers.every((watcher) => watcher.hasReached(revision));
    await until(
      `all watches have revision ${revision}`,
      () => this.#problems.length > 0 || hasAll(),
      catchUpMsMax,
    );
    if (this.#problems.length > 0) return [...this.#problems];
    const content = this.versions.at(revision);
    const recorded = content.keysIn({ start: "" }).map((key) => [key, content.get(key)]);
    if (
      !Bun.deepEquals(
        recorded,
        records.map((record) => [record.keyText, modelOfRecord(record)]),
      )
    )
      return [`Watch: the events do not add up to the content of revision ${revision}`];
    return this.#wrongPuts(operations).slice(0, 10);
  }

  stop(): void {
    this.#stop.abort();
    for (const watcher of this.#watchers) watcher.stop();
  }

  async #record(client: KVClient): Promise<void> {
    let changes = new Map<string, ModelRecord | undefined>();
    for await (const update of client.follow({ previous: true, signal: this.#stop.signal })) {
      if (!update.isInitial) this.#checkNext(update);
      for (const { keyText, record } of update.events) changes.set(keyText, record && modelOfRecord(record));
      if (update.events[0]?.type === "expired") this.#expiredRevisions.add(update.revision);
      if (!update.isComplete) continue;
      this.versions.commit(update.revision, changes);
      changes = new Map();
      this.#grown.resolve();
      this.#grown = Promise.withResolvers();
    }
  }

  /** A lost part of a revision shows at the next change of its key: the previous record is not the recorded one. */
  #checkNext({ revision, events }: WatchUpdate): void {
    assert(
      revision === this.revision + 1,
      `the watch of all keys gets revision ${revision} after ${this.revision}`,
    );
    const before = this.versions.at(this.revision);
    for (const { keyText, previous } of events)
      assert(
        Bun.deepEquals(previous && modelOfRecord(previous), before.get(keyText)),
        `revision ${revision} changes the record of "${keyText}" that its last event brought`,
      );
  }

  #wrongPuts(operations: readonly Operation[]): string[] {
    const counts = new Map<string | undefined, number>();
    for (let revision = this.#base + 1; revision <= this.revision; revision++)
      for (const record of this.versions.changesAt(revision)!.values())
        counts.set(record?.value, (counts.get(record?.value) ?? 0) + 1);
    return operations.flatMap(({ operation, key, value, outcome }) => {
      const count = counts.get(value) ?? 0;
      const isRight =
        operation !== "put" || { ok: count === 1, failed: count === 0, unknown: count <= 1 }[outcome];
      return isRight ? [] : [`Watch: a put of "${key}" with the outcome ${outcome} has ${count} events`];
    });
  }
}
