import type { Clock } from "../env/clock.ts";
import { Histogram } from "../lib/histogram.ts";
import { isDecided, isRetryable, type Status, statuses, statusNumber } from "../wire/result-status.ts";
import type { ActivityCounter } from "./activity/activity-counter.ts";
import type { MeteredRequest } from "./activity/metered-request.ts";

/** The kinds of requests whose latency is measured. "transaction" covers all writes except plain puts and deletes. */
const kinds = ["get", "range", "put", "delete", "transaction"] as const;
export type RequestKind = (typeof kinds)[number];

/** The latency histogram for one kind of request in one protocol, for example puts over HTTP. */
export interface RequestSeries {
  readonly protocol: string;
  readonly kind: RequestKind;
  readonly isWrite: boolean;
  readonly durations: Histogram;
  /** The number of requests that were carried out. `durations` also has the refused ones. */
  served: number;
  /**
   * The group of the request that was answered last. Reset to undefined at the end of each iteration of the event loop.
   * Requests that arrived together and were answered in the same iteration form a group, and share one latency measurement.
   */
  group: RequestGroup | undefined;
}

/** The latency metrics of one protocol, by the kind of request. */
export type SeriesByKind = Readonly<Record<RequestKind, RequestSeries>>;

/**
 * A group of requests that share one latency measurement. They have the same kind and protocol, arrived together in one
 * event loop iteration, and were answered together.
 */
export interface RequestGroup {
  series: RequestSeries;
  /** When the requests arrived, in monotonic ms. */
  arrivedMs: number;
  count: number;
  /** The largest request, which most likely has held up the others. Undefined after the iteration, to free its memory. */
  largest: MeteredRequest | undefined;
}

export interface RequestMeterOptions {
  readonly clock: Clock;
  readonly activity: ActivityCounter;
  /** The protocols in which clients send requests. */
  readonly protocols: readonly string[];
  /** Asks the node to call `RequestMeter.iterationEnded` at the end of this iteration of the event loop. */
  readonly schedule: () => void;
  /**
   * Called once for each group of requests that share one latency measurement, after their replies were sent. Do not keep
   * `group`: the object is reused.
   */
  readonly measured: (group: Readonly<RequestGroup>, nowMs: number) => void;
}

/**
 * Measures the latency of requests. To keep this cheap, it reads the clock only twice per event loop iteration: when the
 * first request arrives, and after the replies are sent. All arrivals and replies of that iteration share these two
 * timestamps.
 */
export class RequestMeter {
  readonly series: RequestSeries[] = [];
  readonly activity: ActivityCounter;
  readonly byProtocol: ReadonlyMap<string, SeriesByKind>;
  /** The number of refused requests for each status, indexed by `statusNumber`. */
  readonly refusals = new Float64Array(statuses.length);
  /** The number of writes that failed because of a full queue or a missing leader, or whose outcome is unknown. */
  failedWrites = 0;
  /** The number of reads that failed because of a full queue, a missing leader or a store error. */
  failedReads = 0;
  readonly #options: RequestMeterOptions;
  /** When the first request of this event loop iteration arrived, in monotonic ms. Undefined if none has arrived yet. */
  #arrivedMs: number | undefined;
  /**
   * The requests that were answered in this iteration of the event loop, in groups. Only the first `#groupCount` elements
   * are valid. The rest are old objects, which are reused to avoid allocations.
   */
  readonly #groups: RequestGroup[] = [];
  #groupCount = 0;
  /** The requests of these groups, in an array that is reused in the same way. */
  readonly #answered: (MeteredRequest | undefined)[] = [];
  #answeredCount = 0;

  constructor(options: RequestMeterOptions) {
    this.#options = options;
    this.activity = options.activity;
    this.byProtocol = new Map(options.protocols.map((protocol) => [protocol, this.#addSeries(protocol)]));
  }

  /**
   * Returns the arrival time for a new request, in monotonic ms. All requests of one event loop iteration get the same time.
   */
  arrival(): number {
    if (this.#arrivedMs === undefined) {
      this.#arrivedMs = this.#options.clock.monotonicMs();
      this.#options.schedule();
    }
    return this.#arrivedMs;
  }

  answered(series: RequestSeries, request: MeteredRequest, refusal?: Status): void {
    if (refusal === undefined || isDecided(refusal)) series.served++;
    if (series.group?.arrivedMs !== request.arrivedMs) series.group = this.#newGroup(series, request);
    const { group } = series;
    group.count++;
    if (request.movedBytes > group.largest!.movedBytes) group.largest = request;
    this.#answered[this.#answeredCount++] = request;
  }

  /**
   * Counts a refused request by its status. If `series` is given, a retryable refusal or a store error also counts in
   * `failedWrites` or `failedReads`.
   */
  refused(series: RequestSeries | undefined, status: Status): void {
    this.refusals[statusNumber(status)]!++;
    if (series === undefined || !(isRetryable(status) || status === "ErrLevelDB")) return;
    if (series.isWrite) this.failedWrites++;
    else this.failedReads++;
  }

  /** Counts a request of a side port that has just ended. It counts once, even if it needed several attempts. */
  ended(kind: RequestKind, request: MeteredRequest, refusal: Status | undefined): void {
    const { protocol, arrivedMs } = request;
    const series = this.byProtocol.get(protocol)![kind];
    if (refusal !== undefined) this.refused(series, refusal);
    if (refusal === undefined || isDecided(refusal)) series.served++;
    const nowMs = this.#options.clock.monotonicMs();
    series.durations.add(nowMs - arrivedMs);
    this.activity.ended(request, nowMs);
    this.#options.measured({ series, arrivedMs, count: 1, largest: request }, nowMs);
  }

  /** Records the latencies of the requests answered in this event loop iteration. Call after their replies were sent. */
  iterationEnded(): void {
    this.#arrivedMs = undefined;
    this.activity.iterationEnded();
    if (this.#groupCount === 0) return;
    const nowMs = this.#options.clock.monotonicMs();
    for (let at = 0; at < this.#groupCount; at++) {
      const group = this.#groups[at]!;
      group.series.group = undefined;
      group.series.durations.add(nowMs - group.arrivedMs, group.count);
      this.#options.measured(group, nowMs);
      group.largest = undefined;
    }
    for (let at = 0; at < this.#answeredCount; at++) {
      this.activity.ended(this.#answered[at]!, nowMs);
      this.#answered[at] = undefined;
    }
    this.#groupCount = this.#answeredCount = 0;
  }

  #newGroup(series: RequestSeries, largest: MeteredRequest): RequestGroup {
    const { arrivedMs } = largest;
    if (this.#groupCount === this.#groups.length) this.#groups.push({ series, arrivedMs, count: 0, largest });
    const group = this.#groups[this.#groupCount++]!;
    group.series = series;
    group.arrivedMs = arrivedMs;
    group.count = 0;
    group.largest = largest;
    return group;
  }

  #addSeries(protocol: string): SeriesByKind {
    const series = kinds.map((kind) => ({
      protocol,
      kind,
      isWrite: kind !== "get" && kind !== "range",
      served: 0,
      durations: new Histogram(),
      group: undefined,
    }));
    this.series.push(...series);
    return Object.fromEntries(series.map((each) => [each.kind, each as RequestSeries])) as SeriesByKind;
  }
}
