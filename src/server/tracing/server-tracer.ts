import { type Context, ROOT_CONTEXT, SpanKind, TraceFlags, type Tracer, trace } from "@opentelemetry/api";
import { parseTraceParent, TraceState } from "@opentelemetry/core";
import { resourceFromAttributes } from "@opentelemetry/resources";
import { TracerProvider } from "@opentelemetry/sdk-trace";
import { formatAddress } from "../../address/address.ts";
import { formatListenUrl } from "../../address/listen-url.ts";
import type { TracingSettings } from "../../config/config.ts";
import type { TracingEndpoint } from "../../config/special-readers.ts";
import { Prng } from "../../env/prng.ts";
import { fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import type { CallSpan, PortHost, PortTracer } from "../../service/port-host.ts";
import type { Services } from "../../service/services.ts";
import { ServerSpan } from "./server-span.ts";
import { SpanQueue } from "./span-queue.ts";

/** The length that W3C Trace Context asks every service to propagate. */
const tracestateLengthMax = 512;

/** Decides which calls are sampled, and begins their spans. */
export class ServerTracer implements PortTracer {
  readonly #sampleRate: number;
  readonly #prng: Prng;
  readonly #services: Services;
  readonly #queue: SpanQueue;
  readonly #tracer: Tracer;

  constructor(
    { settings, env, log, address, build, services }: PortHost<TracingSettings>,
    endpoint: TracingEndpoint,
  ) {
    this.#sampleRate = settings.sampleRate;
    this.#prng = new Prng(env.random32());
    this.#services = services;
    this.#queue = new SpanQueue(env, endpoint, log);
    const resource = resourceFromAttributes({
      "service.name": settings.serviceName,
      "service.instance.id": settings.instanceId ?? address.name ?? formatAddress(address),
      "service.version": build.version,
    });
    this.#tracer = new TracerProvider({ resource, spanProcessors: [this.#queue] }).getTracer(
      "kvraft",
      build.version,
    );
    log("info", `exports spans to ${formatListenUrl(endpoint)}, with the sample rate ${settings.sampleRate}`);
  }

  get droppedSpans(): number {
    return this.#queue.droppedSpans;
  }

  begin(traceparent: string | undefined, tracestate = ""): CallSpan | undefined {
    const parent = traceparent === undefined ? null : parseTraceParent(traceparent);
    if (parent === null)
      return this.#prng.u32() < this.#sampleRate * 2 ** 32 ? this.#spanIn(ROOT_CONTEXT) : undefined;
    if ((parent.traceFlags & TraceFlags.SAMPLED) === 0) return undefined;
    const hasState = tracestate !== "" && tracestate.length <= tracestateLengthMax;
    return this.#spanIn(
      trace.setSpanContext(ROOT_CONTEXT, {
        traceId: copyOf(parent.traceId),
        spanId: copyOf(parent.spanId),
        traceFlags: parent.traceFlags,
        isRemote: true,
        ...(hasState && { traceState: new TraceState(copyOf(tracestate)) }),
      }),
    );
  }

  close(): Promise<void> {
    return this.#queue.shutdown();
  }

  #spanIn(context: Context): CallSpan {
    return new ServerSpan(this.#tracer.startSpan("", { kind: SpanKind.SERVER }, context), this.#services);
  }
}

/** A substring would keep the whole head of its request in memory while the span is queued. */
function copyOf(text: string): string {
  return fromUtf8(toUtf8(text));
}
