/**
 * Streams a watch as server-sent events. An event's id says which changes have been sent, so that a client can resume:
 *
 *     id := revision               all changes up to and including this revision
 *         | revision "." count     all earlier revisions, and the first `count` changes of this one
 *
 * Example: three changes at revision 7 have the ids 7.1, 7.2 and 7. All members keep the changes in the same order, so an
 * id is valid on each of them.
 */

import type { WatchUpdate } from "../../../client/kv-client.ts";
import type { OpenWatch } from "../../../client/watch/open-watch.ts";
import type { Timer } from "../../../env/clock.ts";
import { Scope } from "../../../env/tasks/scope.ts";
import { type Bytes, toUtf8 } from "../../../lib/bytes.ts";
import { badRequest, HttpError, quoted } from "../../http1/http-error.ts";
import type { HttpResponse } from "../../http1/response.ts";
import { httpErrorOf } from "../api-errors.ts";
import { callMsMax, streamKeepAliveMs } from "../api-limits.ts";
import { EventBatch } from "./event-batch.ts";
import type { ApiCall, Route } from "./route.ts";

export const watchRoute: Route = {
  method: "GET",
  path: "/v1/watch",
  name: "watch",
  summary: "Receive the changes of a key, a prefix or a range as server-sent events",
  query: ["key", "prefix", "start", "end", "from", "previous", "authors", "encoding"],
  headers: ["Last-Event-ID"],
  responses: { 200: "text/event-stream" },
  counts: "event streams",
  answer: (call) => new EventStream(call).start(),
};

const watchParameters = ["key", "prefix", "start", "end", "from", "previous", "authors"] as const;

/** Leaves out the parameters that are no options of a watch, such as `encoding` and those that every route takes. */
function watchOptionsOf(given: ApiCall["given"]): Pick<ApiCall["given"], (typeof watchParameters)[number]> {
  return Object.fromEntries(
    watchParameters.filter((name) => name in given).map((name) => [name, given[name]]),
  );
}

class EventStream {
  readonly #call: ApiCall;
  readonly #watch: OpenWatch;
  /**
   * How many events of the first revision in this stream the client already has. It is above 0 if the client has reconnected
   * after it received some events of that revision.
   */
  readonly #received: number;
  readonly #scope: Scope;
  #patience: Timer | undefined;
  #failure: HttpError | undefined;

  constructor(call: ApiCall) {
    const { client, given, headers, exchange } = call;
    const { received, ...position } = positionOf(headers.get("last-event-id") ?? "");
    this.#call = call;
    this.#scope = new Scope(call.host.env.clock);
    this.#received = received;
    try {
      const onDelay = (reason: string | undefined) => this.#delayed(reason);
      const options = { ...watchOptionsOf(given), ...position, signal: exchange.signal, onDelay };
      this.#watch = client.watch(options) as OpenWatch;
    } catch (error) {
      throw error instanceof TypeError ? new HttpError(400, "BadRequest", error.message) : error;
    }
    exchange.defer(() => {
      this.#watch.close();
      this.#scope.close();
    });
  }

  async start(): Promise<HttpResponse> {
    const before = await this.#watch.started;
    await this.#checkPosition(before);
    this.#scope.every(streamKeepAliveMs, () => this.#watch.requestProgress());
    // X-Accel-Buffering tells nginx to pass each event on at once.
    const headers = { "Content-Type": "text/event-stream; charset=utf-8", "X-Accel-Buffering": "no" };
    return { status: 200, headers, body: (write) => this.#send(before, write) };
  }

  /**
   * Throws if the client resumes after a revision that this cluster has not reached. Its id is then of another cluster, or
   * from before a restore, and the stream would skip changes without a word.
   */
  async #checkPosition(before: number): Promise<void> {
    const { client, given, headers, exchange, host } = this.#call;
    const seen = this.#received === 0 ? before : before + 1;
    // Accept the id just before `from`: a stream with a future `from` sends that id itself.
    const isOwnStart = this.#received === 0 && before + 1 === given.from;
    if (!headers.get("last-event-id") || isOwnStart || seen <= (host.server?.services.revision ?? 0)) return;
    // This member may lag. A watch without `from` starts at the leader's revision, and needs no further permission.
    const { from: _from, ...keys } = watchOptionsOf(given);
    using probe = client.watch({ ...keys, signal: exchange.signal });
    const present = await probe.started;
    if (seen <= present) return;
    const problem = `Last-Event-ID names revision ${seen}, and this cluster is at ${present}`;
    const advice =
      "the id is of another cluster, or from before a restore; read the keys again, and watch from there";
    throw new HttpError(410, "ErrFutureRevision", `Cannot resume the watch: ${problem}; ${advice}`);
  }

  async #send(before: number, write: (bytes: Bytes) => Promise<void>): Promise<void> {
    const firstId = this.#received === 0 ? `${before}` : `${before + 1}.${this.#received}`;
    // Formats a progress event. After a reconnect, a client resumes from the last event id that it received. So the id must
    // never be before the start of this stream (`firstId`), or the client would get events twice. The id is `revision` if
    // that is after the start, and `firstId` otherwise (for example, if the server lags).
    const progress = (revision: number): string =>
      `event: progress\nid: ${revision > before ? revision : firstId}\ndata: {"revision":${revision}}\n\n`;
    const { turns, exchange, host, metered } = this.#call;
    const batch = new EventBatch(this.#call, write);
    try {
      await write(toUtf8(progress(before)));
      for await (const update of this.#watch) {
        const { revision, events } = update;
        if (events.length === 0) batch.addText(progress(Math.max(before, revision)));
        host.server?.services.counter?.sentEvents(metered, events);
        const bytes = sizeOf(update);
        for (let at = revision === before + 1 ? this.#received : 0; at < events.length; at++) {
          exchange.hold(bytes);
          const isLast = !this.#watch.hasUpdate;
          const writing = turns.mayRun()
            ? batch.add(update, at, isLast)
            : turns.run(() => batch.add(update, at, isLast));
          if (writing !== undefined) await writing;
        }
        if (!this.#watch.hasUpdate) await batch.flush();
        exchange.hold(0);
      }
    } catch (error) {
      this.#failure = httpErrorOf(error);
    }
    await write(toUtf8(`event: failure\ndata: ${JSON.stringify(this.#failure?.json)}\n\n`));
  }

  /**
   * Called with a `reason` when the watch stalls, and with undefined when it recovers. Ends the stream with an error if the
   * stall lasts `callMsMax`, so that the client does not mistake the silence for "no changes".
   */
  #delayed(reason: string | undefined): void {
    if (reason === undefined) {
      this.#patience?.cancel();
      this.#patience = undefined;
      return;
    }
    this.#patience ??= this.#scope.after(callMsMax, () => {
      const text = `Cannot go on with the watch: ${reason}; connect again with Last-Event-ID, to any server`;
      this.#failure = new HttpError(503, "Unreachable", text, "not-done");
      this.#watch.close();
    });
  }
}

function positionOf(id: string): { readonly from?: number; readonly received: number } {
  if (id === "") return { received: 0 };
  const [, revision, count] = /^(\d{1,15})(?:\.([1-9]\d{0,8}))?$/.exec(id) ?? [];
  if (revision === undefined)
    throw badRequest(`Last-Event-ID is ${quoted(id)}, must be an id such as 7 or 7.2`);
  return { from: Number(revision) + (count === undefined ? 1 : 0), received: Number(count ?? 0) };
}

function sizeOf({ events }: WatchUpdate): number {
  let bytes = 0;
  for (const { key, record, previous } of events)
    bytes += key.length + (record?.value.length ?? 0) + (previous?.value.length ?? 0);
  return bytes;
}
