import { ProtobufTraceSerializer } from "@opentelemetry/otlp-transformer";
import type { ReadableSpan } from "@opentelemetry/sdk-trace";
import type { TracingEndpoint } from "../../config/special-readers.ts";
import type { Clock } from "../../env/clock.ts";
import type { TlsContext } from "../../env/crypto/tls.ts";
import { TlsFiles } from "../../env/crypto/tls-files.ts";
import type { Env } from "../../env/env.ts";
import type { GrpcChannel, GrpcDialer } from "../../env/net/grpc.ts";
import { NodeGrpc } from "../../env/net/node-grpc.ts";
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/error.ts";
import { grpcCodeNames } from "../../service/call-counts.ts";

const exportPath = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
/** OpenTelemetry's default. */
const exportMsMax = 10_000;
/** A response has only a number and an error text. */
const responseBytesMax = 64 * 1024;

export interface SpanLoss {
  readonly count: number;
  readonly reason: string;
}

/** Sends batches of spans to a collector by OTLP over gRPC, one at a time and without retries. */
export class OtlpClient {
  readonly #clock: Clock;
  readonly #dialer: GrpcDialer;
  readonly #endpoint: TracingEndpoint;
  readonly #tls: TlsContext | undefined;
  #channel: GrpcChannel | undefined;
  #isLost = false;

  constructor({ clock, grpc }: Pick<Env, "clock" | "grpc">, endpoint: TracingEndpoint) {
    this.#clock = clock;
    this.#dialer = grpc ?? new NodeGrpc(clock);
    this.#endpoint = endpoint;
    this.#tls = endpoint.isTls ? new TlsFiles({}).context : undefined;
  }

  /** Resolves with undefined if the collector has accepted all spans. Never rejects. */
  async export(spans: ReadableSpan[]): Promise<SpanLoss | undefined> {
    try {
      const response = await this.#call(ProtobufTraceSerializer.serializeRequest(spans) as Bytes);
      const { partialSuccess } = ProtobufTraceSerializer.deserializeResponse(response);
      const count = Math.min(partialSuccess?.rejectedSpans ?? 0, spans.length);
      return count > 0
        ? { count, reason: partialSuccess?.errorMessage || "it has rejected them" }
        : undefined;
    } catch (error) {
      // The connection may be dead, and still hold the request in its buffer.
      this.disconnect();
      return { count: spans.length, reason: messageOf(error) };
    }
  }

  /** Fails the export that is under way. */
  disconnect(): void {
    this.#channel?.close();
    this.#channel = undefined;
    this.#isLost = false;
  }

  #call(request: Bytes): Promise<Bytes> {
    if (this.#isLost) this.disconnect();
    this.#channel ??= this.#dialer.connect(this.#endpoint, this.#tls, () => {
      this.#isLost = true;
    });
    const { promise, resolve, reject } = Promise.withResolvers<Bytes>();
    const fail = (reason: string): void => {
      exchange.cancel();
      reject(new Error(reason));
    };
    let response: Bytes | undefined;
    const exchange = this.#channel.call(exportPath, {}, request, {
      messageBytesMax: responseBytesMax,
      message: (bytes) => {
        if (response !== undefined) fail("it sends more than one response");
        response = bytes;
      },
      ended: (end) => {
        if (end.kind !== "status") fail(end.text);
        else if (end.code !== 0) fail(`${grpcCodeNames[end.code] ?? end.code}: ${end.text}`);
        else resolve(response ?? emptyBytes);
      },
    });
    const timer = this.#clock.after(exportMsMax, () => fail(`it has not answered within ${exportMsMax} ms`));
    return promise.finally(() => timer.cancel());
  }
}
