import { ServiceError } from "../../../api/service-error.ts";
import type { Timer } from "../../../env/clock.ts";
import { Scope } from "../../../env/tasks/scope.ts";
import { code, type EtcdError, errors, ownError } from "../../../etcd-format/errors.ts";
import { keyRangeOf, numberOf } from "../../../etcd-format/translation.ts";
import type { Message } from "../../../etcd-format/wire/messages.ts";
import { compareBytes, emptyBytes } from "../../../lib/bytes.ts";
import type { Reservation } from "../../../rpc/memory/reservation.ts";
import type { EventKind } from "../../../wire/history/event.ts";
import type { Status } from "../../../wire/result-status.ts";
import { type GrpcCall, type GrpcMethod, grpcMethod, type StreamReceiver } from "../call.ts";
import { forwards } from "../forward/forwarded-call.ts";
import { EtcdWatch, type WatchResponder } from "./etcd-watch.ts";
import { WatchResponses } from "./watch-responses.ts";

export const watchMethod: GrpcMethod = grpcMethod({
  name: "etcdserverpb.Watch/Watch",
  routes: ["watch"],
  input: "WatchRequest",
  output: "WatchResponse",
  open: (call) => new WatchStream(call),
});

/** The id in a response that belongs to no watch, or to all of them. */
const noWatch = -1n;
const [noPuts, noDeletions] = [0, 1];
/** While a request for progress waits, the stream asks its watchers again at this interval, in ms. */
const askAgainMs = 20;
const createAgainMs = 100;
/** After a refusal, a client has this many ms to close its stream, or to create another watch. */
const unusedMs = 1_000;
/** About how many bytes of memory the id of a compacted watch takes. */
const idBytes = 64;
/** The failures that a resumed watch would meet again after `created`. Clients resume after Unavailable, and would loop. */
const finalCodes: Partial<Record<Status, number>> = {
  ErrTooLarge: code.resourceExhausted,
  ErrLevelDB: code.dataLoss,
};

type WatchPosition = Pick<EtcdWatch, "id" | "position">;

/** One stream of etcd's Watch service, with any number of watches. */
class WatchStream implements StreamReceiver<"WatchRequest">, WatchResponder {
  readonly call: GrpcCall<"WatchResponse">;
  readonly responses: WatchResponses;
  readonly #watches = new Map<bigint, EtcdWatch>();
  /** The watches that a compaction has ended. As in etcd, the client may still cancel each, and then gets an answer. */
  readonly #compactedIds = new Set<bigint>();
  readonly #compactedMemory: Reservation;
  readonly #scope: Scope;
  #nextId = 0n;
  /** The watch whose creation is not answered yet. Later requests wait for it, so that the answers keep their order. */
  #creation: { readonly revision: number; readonly answered: (isAnswered: boolean) => void } | undefined;
  /** Runs while a request for progress waits. */
  #progress: Timer | undefined;
  #notices: Timer | undefined;
  #unused: Timer | undefined;

  constructor(call: GrpcCall<"WatchResponse">) {
    this.call = call;
    this.responses = new WatchResponses(call, (id) => this.#watches.get(id)?.resume());
    this.#compactedMemory = call.source.memory.reserve();
    this.#scope = new Scope(call.clock);
    call.atEnd(() => {
      this.#scope.close();
      for (const watch of this.#watches.values()) watch.close();
    });
  }

  async receive({ createRequest, cancelRequest, progressRequest }: Message<"WatchRequest">): Promise<void> {
    if (createRequest !== undefined) {
      // Retry the creation until there is a leader, which a new watch needs with authentication enabled. Failing would end
      // the stream's other watches.
      const revision = this.call.db.knownRevision;
      while ((await this.#create(createRequest, revision)) === false) await this.call.pause(createAgainMs);
    } else if (cancelRequest !== undefined) this.#cancel(cancelRequest.watchId);
    else if (progressRequest !== undefined) this.#askProgress();
    await this.call.room();
  }

  /** The watches stay open when the client sends no more requests. */
  ended(): Promise<void> {
    return new Promise(() => {});
  }

  began(watch: EtcdWatch): void {
    const { revision, answered } = this.#creation!;
    if (watch.request.watchId === 0n) this.#nextId = watch.id + 1n;
    this.responses.send({ header: this.call.header(revision), watchId: watch.id, created: true });
    if (watch.request.progressNotify) this.#notices ??= this.#startNotices();
    answered(true);
  }

  moved(): void {
    if (this.#progress === undefined) return;
    for (const watch of this.#watches.values()) if (!watch.isSynced) return;
    this.#progress.cancel();
    this.#progress = undefined;
    this.responses.send({ header: this.call.header(this.call.db.appliedRevision), watchId: noWatch });
  }

  failed(watch: EtcdWatch, status: Status, text: string): void {
    const { call } = this;
    const { id, position } = watch;
    watch.close();
    this.#watches.delete(watch.id);
    if (status === "ErrCompacted") {
      if (!watch.hasBegun) this.began(watch);
      this.#compactedMemory.resize(idBytes * this.#compactedIds.add(id).size);
      return this.responses.send({
        header: call.header(0),
        watchId: watch.id,
        canceled: true,
        compactRevision: BigInt(call.db.oldestWatchRevision),
      });
    }
    if (status === "ErrWrongLeader" && !watch.hasBegun && !call.db.watches.isStranded)
      return this.#creation!.answered(false);
    // The client opens the stream again, perhaps on another member, and resumes its watches.
    if (status === "ErrWrongLeader") return call.fail(errors.stopped);
    if (status === "ErrFenced") return call.fail(new ServiceError(status, text));
    const error = ownError(finalCodes[status] ?? code.unavailable, text);
    // The clients of a standby that forwards also know etcd's members, and go on there.
    if (status === "ErrStandby" && forwards(call)) return call.fail(error);
    const cancelReason = this.#reasonOf(status, text);
    if (watch.hasBegun) return this.#endWith(error, { id, position }, cancelReason);
    this.#refuse(cancelReason);
    this.#endIfUnused(ownError(code.unavailable, text));
    this.#creation!.answered(true);
  }

  /** Ends the stream for the sake of one watch, because many clients ignore a cancellation that they have not asked for. */
  #endWith(error: EtcdError, ended: WatchPosition, cancelReason: string): void {
    if (this.call.metadata.userAgent?.includes("grpc-node") !== true)
      return this.#failAfterProgress(error, [ended, ...this.#watches.values()]);
    // Node's etcd3 resumes after any status. It would then skip a revision that is too large, and after a refusal it would
    // resume no further watch. So all watches that end in this iteration are cancelled first.
    this.responses.send({ header: this.#header(), watchId: ended.id, canceled: true, cancelReason });
    this.#scope.after(0, () => this.#failAfterProgress(error, this.#watches.values()));
  }

  /**
   * A gRPC client resumes each watch from its last response. For a quiet watch that revision may be compacted, and Go's
   * client would repeat the revision of `created`. Clients of the JSON gateway do not resume.
   */
  #failAfterProgress(error: EtcdError, watches: Iterable<WatchPosition>): void {
    const { call } = this;
    if (call.metadata.userAgent?.includes("grpc-"))
      for (const { id, position } of watches)
        if (position !== undefined) this.responses.send({ header: call.header(position), watchId: id });
    call.fail(error);
  }

  /** Python's clients take a refusal for a success, so a stream that is left without a watch ends with the cause. */
  #endIfUnused(error: EtcdError): void {
    if (this.#watches.size === 0) this.#unused = this.#scope.after(unusedMs, () => this.call.fail(error));
  }

  /** Resolves with false if the request must be repeated. */
  #create(request: Message<"WatchCreateRequest">, revision: number): Promise<boolean> | undefined {
    const { db } = this.call;
    const { startRevision, filters, prevKv, rangeEnd } = request;
    const range = keyRangeOf({ key: request.key.length === 0 ? Uint8Array.of(0) : request.key, rangeEnd });
    if (startRevision < 0n) return this.#refuse(errors.compacted.message);
    if (range.end !== undefined && compareBytes(range.start, range.end) >= 0)
      return this.#refuse("mvcc: watcher range is empty");
    let id = request.watchId;
    if (id === 0n) for (id = this.#nextId; this.#watches.has(id) || this.#compactedIds.has(id);) id++;
    if (this.#watches.has(id)) return this.#refuse("mvcc: duplicate watch ID provided on the WatchStream");
    const kinds: EventKind[] = filters.includes(noDeletions) ? [] : ["delete", "expired"];
    if (!filters.includes(noPuts)) kinds.push("put");
    // The request is kept without its keys, which are views of a larger buffer, and its filters, which may be many.
    const kept = { ...request, key: emptyBytes, rangeEnd: emptyBytes, filters: [] };
    const from = startRevision === 0n ? revision + 1 : numberOf(startRevision);
    const watch = new EtcdWatch(this, id, kept, from);
    const { promise, resolve } = Promise.withResolvers<boolean>();
    this.#creation = { revision, answered: resolve };
    this.#watches.set(id, watch);
    this.#unused?.cancel();
    const selection = { range, kinds, withPrevious: prevKv, mayLackPrevious: true };
    watch.watcher = db.watch(watch, selection, from);
    return promise;
  }

  #refuse(cancelReason: string): undefined {
    this.responses.send({
      header: this.#header(),
      watchId: noWatch,
      created: true,
      canceled: true,
      cancelReason,
    });
  }

  /** etcd's clients compare these texts, and log in again for an invalid token. */
  #reasonOf(status: Status, text: string): string {
    const reason = (name: string, { message }: Error) => `rpc error: code = ${name} desc = ${message}`;
    if (status === "ErrPermission") return reason("PermissionDenied", errors.permissionDenied);
    if (status !== "ErrUnauthenticated") return `kvraft: ${text}`;
    return this.call.login === undefined
      ? reason("InvalidArgument", errors.userEmpty)
      : reason("Unauthenticated", errors.invalidToken);
  }

  #cancel(watchId: bigint): void {
    const watch = this.#watches.get(watchId);
    const wasCompacted = this.#compactedIds.delete(watchId);
    if (watch === undefined && !wasCompacted) return;
    this.#compactedMemory.resize(idBytes * this.#compactedIds.size);
    watch?.close();
    this.#watches.delete(watchId);
    this.responses.send({ header: this.#header(), watchId, canceled: true });
  }

  /**
   * Handles a progress request. A client takes the answer as the position of all its watches, so it is sent only when all of
   * them have reached the newest revision.
   */
  #askProgress(): void {
    const { db } = this.call;
    const watches = [...this.#watches.values()];
    this.#progress?.cancel();
    this.#progress = undefined;
    if (watches.length === 0 || watches.some(({ request }) => request.startRevision > db.knownRevision))
      return;
    this.#progress = this.#scope.after(askAgainMs, () => this.#askProgress());
    if (db.appliedRevision < db.knownRevision) return;
    this.moved();
    if (this.#progress !== undefined) for (const { watcher } of watches) db.watches.askProgress(watcher!);
  }

  #startNotices(): Timer {
    const { db, settings, source } = this.call;
    return this.#scope.every(settings.progressIntervalMs, () => {
      const revision = db.appliedRevision;
      for (const watch of this.#watches.values()) {
        const { progressNotify, startRevision } = watch.request;
        const isDue = progressNotify && watch.isQuiet && watch.isSynced && startRevision <= revision;
        if (isDue && watch.hasBegun && !source.isBacklogged())
          this.responses.send({ header: this.call.header(revision), watchId: watch.id });
        watch.isQuiet = true;
      }
    });
  }

  #header(): ReturnType<GrpcCall["header"]> {
    return this.call.header(this.call.db.knownRevision);
  }
}
