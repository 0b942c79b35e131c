import type { Clock } from "../../../env/clock.ts";
import { sleep } from "../../../env/tasks/waits.ts";
import { code, ownError } from "../../../etcd-format/errors.ts";
import { toUtf8 } from "../../../lib/bytes.ts";
import { ByteWriter } from "../../../lib/codec.ts";
import type { HttpError } from "../../http1/http-error.ts";
import type { SocketStream } from "../../http1/socket-stream.ts";
import { isGrpc, type RequestHeaders } from "../../http2/header-fields.ts";
import { Http2Session } from "../../http2/session.ts";
import type { Http2Stream, StreamHandler } from "../../http2/stream.ts";
import { errorBlockOf } from "./grpc-stream.ts";
import { holdUnlessPlain } from "./held-connection.ts";
import { responseBlockOf } from "./response-block.ts";

const toldMax = 20;
/** A host's count of refusals is reset after this many ms without a dial. That is longer than gRPC's longest backoff. */
const quietMs = 180_000;
/** gRPC dials again at once after a call, so further answers to a host come this many ms late. */
const pauseMs = 1_000;
const hostsMax = 1024;
const requestMsMax = 5_000;
const outputBytesMax = 64 * 1024;
const ignoring: StreamHandler = { data: () => {}, ended: () => {}, sent: () => {}, closed: () => {} };

/**
 * Tells clients of HTTP/2 why their connection is refused. The runtime sends no TLS alert, and gRPC shows a text only as the
 * status of a call. Another member might have served that call, so a host that keeps dialling is told only so often.
 * Other requests are always answered.
 */
export class RefusedConnections {
  readonly #clock: Clock;
  /** By host and cause, the most recent last. */
  readonly #seen = new Map<string, { told: number; atMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Answers the first requests. The caller then closes the connection. */
  async tell(socket: SocketStream, refusal: HttpError): Promise<void> {
    const seen = this.#note(`${socket.socket.remote.replace(/:\d+$/, "")} ${refusal.message}`);
    const isPlain =
      seen.told > 0 && (await holdUnlessPlain(socket, this.#clock, sleep(this.#clock, pauseMs)));
    if (seen.told >= toldMax && !isPlain) return;
    const requests: { readonly stream: Http2Stream; readonly headers: RequestHeaders }[] = [];
    const session = new Http2Session({
      opened: (stream, headers) => {
        requests.push({ stream, headers });
        return ignoring;
      },
      hasOutput: () => {},
    });
    const flush = (): void => {
      const output = new ByteWriter();
      session.produce(output, outputBytesMax);
      socket.write(output.view());
    };
    const deadlineMs = this.#clock.monotonicMs() + requestMsMax;
    while (requests.length === 0 && !session.isOver) {
      if (socket.input.length === 0) await socket.more(deadlineMs);
      socket.input.take(session.receive(socket.input.view, this.#clock.monotonicMs()));
      flush();
    }
    if (requests.every(({ headers }) => isGrpc(headers))) seen.told++;
    for (const { stream, headers } of requests) answer(stream, headers, refusal, this.#clock.wallMs());
    flush();
    session.close();
    flush();
  }

  #note(name: string): { told: number } {
    const atMs = this.#clock.monotonicMs();
    const seen = this.#seen.get(name) ?? { told: 0, atMs };
    if (atMs - seen.atMs > quietMs) seen.told = 0;
    seen.atMs = atMs;
    this.#seen.delete(name);
    if (this.#seen.set(name, seen).size > hostsMax) this.#seen.delete(this.#seen.keys().next().value!);
    return seen;
  }
}

function answer(
  stream: Http2Stream,
  headers: RequestHeaders,
  { message, response }: HttpError,
  nowMs: number,
): void {
  if (isGrpc(headers)) return stream.end(errorBlockOf(ownError(code.unavailable, message), true));
  const body = toUtf8(response.body as string);
  stream.respond(responseBlockOf(response, body.length, nowMs));
  if (headers.get(":method") !== "HEAD") stream.write(body);
  stream.end();
}
