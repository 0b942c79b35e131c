import type { ReadableSpan, SpanProcessor } from "@opentelemetry/sdk-trace";
import { formatListenUrl } from "../../address/listen-url.ts";
import type { LogLevel } from "../../config/config.ts";
import type { TracingEndpoint } from "../../config/special-readers.ts";
import type { Env } from "../../env/env.ts";
import { Scope } from "../../env/tasks/scope.ts";
import { withTimeout } from "../../env/tasks/waits.ts";
import { abridged } from "../../lib/text.ts";
import { OtlpClient, type SpanLoss } from "./otlp-client.ts";

export const queuedSpansMax = 2048;
/** Encoding a batch blocks the event loop. */
export const batchSpansMax = 256;
const exportEveryMs = 1_000;
const shutdownMsMax = 1_000;
const warnEveryMs = 10 * 60_000;

/** Exports ended spans in batches, and counts those that it drops. */
export class SpanQueue implements SpanProcessor {
  droppedSpans = 0;
  readonly #scope: Scope;
  readonly #client: OtlpClient;
  readonly #url: string;
  readonly #log: (level: LogLevel, line: string) => void;
  readonly #spans: ReadableSpan[] = [];
  #exporting: Promise<void> | undefined;
  /** After a failure only the timer begins an export, so that load causes no storm of connections. */
  #hasFailed = false;
  #warnedMs = -Infinity;

  constructor(
    env: Pick<Env, "clock" | "grpc" | "random32">,
    endpoint: TracingEndpoint,
    log: (level: LogLevel, line: string) => void,
  ) {
    this.#client = new OtlpClient(env, endpoint);
    this.#url = formatListenUrl(endpoint);
    this.#log = log;
    this.#scope = new Scope(env.clock);
    this.#scope.every(exportEveryMs, () => void this.#export());
  }

  onStart(): void {}

  onEnd(span: ReadableSpan): void {
    if (this.#spans.length >= queuedSpansMax) return this.#drop({ count: 1, reason: "the queue is full" });
    if (this.#spans.push(span) === batchSpansMax && !this.#hasFailed)
      this.#scope.after(0, () => void this.#export());
  }

  async forceFlush(): Promise<void> {
    do await this.#export();
    while (this.#spans.length > 0 && !this.#hasFailed);
  }

  async shutdown(): Promise<void> {
    this.#scope.close();
    await withTimeout(this.#scope.clock, shutdownMsMax, this.forceFlush());
    this.droppedSpans += this.#spans.splice(0).length;
    this.#client.close();
    await this.#exporting;
  }

  #export(): Promise<void> | undefined {
    if (this.#spans.length > 0) this.#exporting ??= this.#exportBatches();
    return this.#exporting;
  }

  async #exportBatches(): Promise<void> {
    do {
      const batch = this.#spans.splice(0, batchSpansMax);
      const loss = await this.#client.export(batch);
      this.#hasFailed = loss?.count === batch.length;
      if (loss !== undefined) this.#drop(loss);
    } while (this.#spans.length >= batchSpansMax && !this.#hasFailed);
    this.#exporting = undefined;
  }

  #drop({ count, reason }: SpanLoss): void {
    this.droppedSpans += count;
    const nowMs = this.#scope.clock.monotonicMs();
    if (nowMs - this.#warnedMs < warnEveryMs) return;
    this.#warnedMs = nowMs;
    this.#log(
      "warn",
      `Cannot export spans to ${this.#url}: ${JSON.stringify(abridged(reason, 300))}; check that a collector receives ` +
        "OTLP over gRPC there, and keeps up. kvraft_tracing_dropped_spans_total counts the dropped spans",
    );
  }
}
