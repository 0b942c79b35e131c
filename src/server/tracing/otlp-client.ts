import { ProtobufTraceSerializer } from "@opentelemetry/otlp-transformer";
import type { ReadableSpan } from "@opentelemetry/sdk-trace";
import type { TracingEndpoint } from "../../config/special-readers.ts";
import type { Clock } from "../../env/clock.ts";
import type { TlsContext } from "../../env/crypto/tls.ts";
import { TlsFiles } from "../../env/crypto/tls-files.ts";
import type { Env } from "../../env/env.ts";
import type { GrpcChannel, GrpcDialer } from "../../env/net/grpc.ts";
import { NodeGrpc } from "../../env/net/node-grpc.ts";
import { Prng } from "../../env/prng.ts";
import { Scope } from "../../env/tasks/scope.ts";
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/error.ts";
import { grpcCodeNames } from "../../service/call-counts.ts";

const exportPath = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
/** OpenTelemetry's default. */
const exportMsMax = 10_000;
/** A response has only a number and an error text. */
const responseBytesMax = 64 * 1024;
/** The pauses before the retries of a batch. Each is shortened at random by up to a fifth. */
const retryPausesMs = [500, 1_000, 2_000, 4_000];
/** OTLP's retryable codes. ResourceExhausted is retryable only with a RetryInfo, which this client does not read. */
const retryableCodes = ["Canceled", "DeadlineExceeded", "Aborted", "OutOfRange", "Unavailable", "DataLoss"];

class RetryableError extends Error {}

export interface SpanLoss {
  readonly count: number;
  readonly reason: string;
}

/** Sends batches of spans to a collector by OTLP over gRPC, one at a time. */
export class OtlpClient {
  readonly #clock: Clock;
  readonly #scope: Scope;
  readonly #prng: Prng;
  readonly #dialer: GrpcDialer;
  readonly #endpoint: TracingEndpoint;
  readonly #tls: TlsContext | undefined;
  #channel: GrpcChannel | undefined;
  #isLost = false;

  constructor(env: Pick<Env, "clock" | "grpc" | "random32">, endpoint: TracingEndpoint) {
    const { clock, grpc } = env;
    this.#clock = clock;
    this.#scope = new Scope(clock);
    this.#prng = new Prng(env.random32());
    this.#dialer = grpc ?? new NodeGrpc(clock);
    this.#endpoint = endpoint;
    this.#tls = endpoint.isTls ? new TlsFiles({}).context : undefined;
  }

  /** Resolves with undefined if the collector has accepted all spans. Never rejects. */
  async export(spans: ReadableSpan[]): Promise<SpanLoss | undefined> {
    try {
      const response = await this.#callWithRetries(ProtobufTraceSerializer.serializeRequest(spans) as Bytes);
      const { partialSuccess } = ProtobufTraceSerializer.deserializeResponse(response);
      const count = Math.min(partialSuccess?.rejectedSpans ?? 0, spans.length);
      return count > 0
        ? { count, reason: partialSuccess?.errorMessage || "it has rejected them" }
        : undefined;
    } catch (error) {
      // The connection may be dead, and still hold the request in its buffer.
      this.#disconnect();
      return { count: spans.length, reason: messageOf(error) };
    }
  }

  /** Fails the export that is under way. */
  close(): void {
    this.#scope.close();
    this.#disconnect();
  }

  async #callWithRetries(request: Bytes): Promise<Bytes> {
    for (const pauseMs of retryPausesMs) {
      try {
        return await this.#call(request);
      } catch (error) {
        if (!(error instanceof RetryableError)) throw error;
        this.#disconnect();
        const jitterMs = this.#prng.u32() % (pauseMs / 5);
        if (!(await this.#scope.sleep(pauseMs - jitterMs))) throw error;
      }
    }
    return this.#call(request);
  }

  #disconnect(): void {
    this.#channel?.close();
    this.#channel = undefined;
    this.#isLost = false;
  }

  #call(request: Bytes): Promise<Bytes> {
    if (this.#isLost) this.#disconnect();
    this.#channel ??= this.#dialer.connect(this.#endpoint, this.#tls, () => {
      this.#isLost = true;
    });
    const { promise, resolve, reject } = Promise.withResolvers<Bytes>();
    const fail = (reason: string, isRetryable = false): void => {
      exchange.cancel();
      reject(isRetryable ? new RetryableError(reason) : new Error(reason));
    };
    let response: Bytes | undefined;
    const exchange = this.#channel.call(exportPath, {}, request, {
      messageBytesMax: responseBytesMax,
      message: (bytes) => {
        if (response !== undefined) fail("it sends more than one response");
        response = bytes;
      },
      ended: (end) => {
        if (end.kind !== "status") return fail(end.text, end.kind !== "oversized" && !end.isTlsRefusal);
        if (end.code === 0) return resolve(response ?? emptyBytes);
        const name = grpcCodeNames[end.code] ?? String(end.code);
        fail(`${name}: ${end.text}`, retryableCodes.includes(name));
      },
    });
    const timer = this.#clock.after(exportMsMax, () => fail(`it has not answered within ${exportMsMax} ms`));
    return promise.finally(() => timer.cancel());
  }
}
