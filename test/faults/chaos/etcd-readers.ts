import { type Client, type ClientDuplexStream, Metadata, type ServiceError } from "@grpc/grpc-js";
import type { Prng } from "../../../src/env/prng.ts";
import { decode } from "../../../src/etcd-format/wire/decode.ts";
import { encode } from "../../../src/etcd-format/wire/encode.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { until } from "../../support/wait.ts";
import type { Versions } from "../history/versions.ts";
import { callMember, type EtcdCallError, type EtcdClient, unknownCodes } from "./etcd-client.ts";
import { sleep } from "./sleep.ts";

const allKeys = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
const catchUpMsMax = 40_000;
const pauseMsMax = 4_000;

/** A quick watch, a slow watch and lists, which share one of the connections on which an etcd client writes. */
export class EtcdReaders {
  lists = 0;
  readonly #client: () => EtcdClient;
  readonly #prng: Prng;
  readonly #problems: string[] = [];
  readonly #quick: EtcdWatch;
  readonly #slow: EtcdWatch;
  #isSlowHeld = false;
  #mayList = true;

  /** The watches begin after `revision`. */
  constructor(client: () => EtcdClient, prng: Prng, revision: number) {
    this.#client = client;
    this.#prng = prng;
    this.#quick = new EtcdWatch(revision, this.#problems);
    this.#slow = new EtcdWatch(revision, this.#problems);
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted && this.#problems.length === 0) {
      const client = this.#client();
      const { member } = client;
      if (member !== undefined) await this.#read(member, AbortSignal.any([signal, client.closed]));
      await sleep(100, signal);
    }
  }

  /** The slow watch reads nothing until `catchUp`. Lists pause, too, because their traffic can wake a stalled watch. */
  holdSlowWatch(): void {
    this.#isSlowHeld = true;
    this.#mayList = false;
    this.#slow.stream?.pause();
  }

  /** A list and the quick watch must get past the watch that is not read. Then that one must catch up, too. */
  async catchUp(revision: number): Promise<void> {
    const reach = (what: string, holds: () => boolean) =>
      until(
        `on the etcd port, ${what}`,
        () => this.#problems.length > 0 || holds(),
        catchUpMsMax,
        () => `the watches have the revisions ${this.#quick.revision} and ${this.#slow.revision}`,
      );
    const { lists } = this;
    await reach(`the quick watch has revision ${revision}`, () => this.#quick.revision >= revision);
    this.#mayList = true;
    await reach("a list arrives", () => this.lists > lists);
    this.#isSlowHeld = false;
    await reach(`the slow watch has revision ${revision}`, () => {
      this.#slow.stream?.resume();
      return this.#slow.revision >= revision;
    });
  }

  /** The number of revisions that the watches have got. */
  get revisions(): number {
    return this.#quick.digests.size + this.#slow.digests.size;
  }

  problems(recorded: Versions): string[] {
    const wrong = [...this.#quick.digests, ...this.#slow.digests].filter(([revision, digest]) => {
      const changes = [...(recorded.changesAt(revision) ?? [])];
      return digest !== digestOf(changes.map(([key, record]) => [key, record?.value]));
    });
    return [...this.#problems, ...wrong.map(([revision]) => `revision ${revision} has wrong events`)]
      .slice(0, 10)
      .map((problem) => `Readers of the etcd port: ${problem}`);
  }

  /** Reads until a watch ends. It never leaves a member that is merely silent, because etcd's clients do not either. */
  async #read(member: Client, over: AbortSignal): Promise<void> {
    const signal = AbortSignal.any([over, this.#quick.open(member), this.#slow.open(member)]);
    while (!signal.aborted) {
      if (this.#isSlowHeld || this.#prng.chance(1, 2)) this.#slow.stream!.pause();
      else this.#slow.stream!.resume();
      if (this.#mayList)
        callMember(member, "Range", { ...allKeys, limit: this.#prng.int(1, 1_000) }, catchUpMsMax).then(
          () => this.lists++,
          ({ outcome, message }: EtcdCallError) =>
            outcome === "refused" && this.#problems.push(`a list was refused: ${message}`),
        );
      await sleep(this.#prng.int(0, pauseMsMax), signal);
    }
    this.#quick.close();
    this.#slow.close();
  }
}

/** A watch of all keys that resumes after its last revision. */
class EtcdWatch {
  revision: number;
  stream: ClientDuplexStream<Buffer, Buffer> | undefined;
  readonly digests = new Map<number, string>();
  readonly #problems: string[];

  constructor(revision: number, problems: string[]) {
    this.revision = revision;
    this.#problems = problems;
  }

  /** Returns a signal for the end of the watch. */
  open(member: Client): AbortSignal {
    const ended = new AbortController();
    const same = (bytes: Buffer) => bytes;
    // A member that was removed while it was isolated has no leader, and gets no more events.
    const metadata = Metadata.fromHttp2Headers({ hasleader: "true" });
    const stream = member.makeBidiStreamRequest("/etcdserverpb.Watch/Watch", same, same, metadata);
    this.stream = stream;
    stream.on("status", () => ended.abort());
    stream.on("error", ({ code, message }: ServiceError) => {
      if (!unknownCodes.includes(code)) this.#problems.push(`a watch ended for good: ${message}`);
    });
    stream.on("data", (bytes: Buffer) => {
      if (stream === this.stream && !this.#receive(bytes)) ended.abort();
    });
    const createRequest = { ...allKeys, startRevision: this.revision + 1 };
    stream.write(Buffer.from(encode("WatchRequest", { createRequest })));
    return ended.signal;
  }

  close(): void {
    this.stream?.resume().cancel();
    this.stream = undefined;
  }

  /** Returns whether the watch goes on. */
  #receive(bytes: Buffer): boolean {
    const { events, canceled, cancelReason, compactRevision } = decode("WatchResponse", bytes);
    for (const [revision, changes] of Map.groupBy(events, ({ kv }) => Number(kv!.modRevision))) {
      if (revision !== this.revision + 1)
        this.#problems.push(`a watch gets revision ${revision} after ${this.revision}`);
      this.revision = revision;
      this.digests.set(
        revision,
        digestOf(
          changes.map(({ kv }) => [fromUtf8(kv!.key), kv!.version > 0 ? fromUtf8(kv!.value) : undefined]),
        ),
      );
    }
    if (compactRevision > this.revision) this.revision = Number(compactRevision);
    else if (canceled) this.#problems.push(`a watch was cancelled after ${this.revision}: ${cancelReason}`);
    return !canceled;
  }
}

/** The last change of a key in a revision counts, as in the recorded history. */
function digestOf(changes: [key: string, value: string | undefined][]): string {
  return Array.from(new Map(changes), ([key, value]) => `${key}=${value && Bun.hash(value)}`)
    .sort()
    .join();
}
