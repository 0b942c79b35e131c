import type { Clock } from "../env/clock.ts";
import { isRetryable, type Status, statuses, statusNumber } from "../kv/result-status.ts";
import { Histogram } from "../lib/histogram.ts";
import { clientMethodMax, method } from "../rpc/method.ts";

/** The protocols in which clients send requests. */
export type Protocol = "native" | "http";

/** The timed kinds of requests. Every write that is no plain put or delete counts as a transaction. */
const kinds = [
  { kind: "get", number: method.get, isWrite: false },
  { kind: "range", number: method.range, isWrite: false },
  { kind: "put", number: method.put, isWrite: true },
  { kind: "delete", number: method.delete, isWrite: true },
  { kind: "transaction", number: method.propose, isWrite: true },
] as const;

/** The requests of one kind in one protocol. */
export interface RequestSeries {
  readonly protocol: Protocol;
  readonly kind: string;
  readonly isWrite: boolean;
  readonly durations: Histogram;
  /** The group to which the last answered request of this turn belongs. */
  group: RequestGroup | undefined;
}

/** The series of one protocol, by the number of the method. */
export type SeriesByMethod = readonly (RequestSeries | undefined)[];

/** Requests of one series that arrived in the same turn and were answered in the same turn. They have one duration. */
export interface RequestGroup {
  series: RequestSeries;
  /** On the monotonic clock. */
  arrivedMs: number;
  count: number;
  /** The address of the first request's client. */
  remote: string;
}

export interface RequestMeterOptions {
  readonly clock: Clock;
  /** Makes sure that `turnEnded` is called after the input of this turn of the event loop. */
  readonly schedule: () => void;
  /** Called for each group after its replies were sent. The meter reuses `group` afterwards. */
  readonly measured: (group: Readonly<RequestGroup>, nowMs: number) => void;
}

/**
 * Times all requests with two readings of the clock for each turn of the event loop. All requests of a turn count as having
 * arrived with the first one, and all replies of a turn leave together. A single request costs an increment.
 */
export class RequestMeter {
  readonly series: RequestSeries[] = [];
  readonly byProtocol: Readonly<Record<Protocol, SeriesByMethod>>;
  /** Refused requests, by the number of the status. */
  readonly refusals = new Float64Array(statuses.length);
  /** Writes that met a full queue or no leader, or whose outcome this node did not learn. */
  failedWrites = 0;
  /** Reads that met a full queue, no leader, or an error of the store. */
  failedReads = 0;
  readonly #options: RequestMeterOptions;
  /** When the first request of this turn arrived. Undefined before that request. */
  #arrivedMs: number | undefined;
  /** The first `#groupCount` groups were answered in this turn. The others wait for reuse. */
  readonly #groups: RequestGroup[] = [];
  #groupCount = 0;

  constructor(options: RequestMeterOptions) {
    this.#options = options;
    this.byProtocol = { native: this.#addSeries("native"), http: this.#addSeries("http") };
  }

  /** Returns the time of arrival for a request of this turn. */
  arrival(): number {
    if (this.#arrivedMs === undefined) {
      this.#arrivedMs = this.#options.clock.monotonicMs();
      this.#options.schedule();
    }
    return this.#arrivedMs;
  }

  answered(series: RequestSeries, arrivedMs: number, client: { readonly remote: string }): void {
    if (series.group?.arrivedMs !== arrivedMs)
      series.group = this.#newGroup(series, arrivedMs, client.remote);
    series.group.count++;
  }

  /** Counts a refusal. Sending a client to a known leader is the normal way to find the leader, and no failure. */
  refused(series: RequestSeries | undefined, status: Status, knowsLeader: boolean): void {
    this.refusals[statusNumber(status)]!++;
    const isExpected = status === "ErrOutOfOrder" || (status === "ErrWrongLeader" && knowsLeader);
    if (series === undefined || isExpected || !(isRetryable(status) || status === "ErrLevelDB")) return;
    if (series.isWrite) this.failedWrites++;
    else this.failedReads++;
  }

  /** Called after the replies of a turn were written to the sockets. */
  turnEnded(): void {
    this.#arrivedMs = undefined;
    if (this.#groupCount === 0) return;
    const nowMs = this.#options.clock.monotonicMs();
    for (let at = 0; at < this.#groupCount; at++) {
      const group = this.#groups[at]!;
      group.series.group = undefined;
      group.series.durations.add(nowMs - group.arrivedMs, group.count);
      this.#options.measured(group, nowMs);
    }
    this.#groupCount = 0;
  }

  #newGroup(series: RequestSeries, arrivedMs: number, remote: string): RequestGroup {
    if (this.#groupCount === this.#groups.length) this.#groups.push({ series, arrivedMs, count: 0, remote });
    const group = this.#groups[this.#groupCount++]!;
    group.series = series;
    group.arrivedMs = arrivedMs;
    group.count = 0;
    group.remote = remote;
    return group;
  }

  #addSeries(protocol: Protocol): SeriesByMethod {
    const byMethod = new Array<RequestSeries | undefined>(clientMethodMax + 1).fill(undefined);
    for (const { kind, number, isWrite } of kinds) {
      byMethod[number] = { protocol, kind, isWrite, durations: new Histogram(), group: undefined };
      this.series.push(byMethod[number]);
    }
    return byMethod;
  }
}
