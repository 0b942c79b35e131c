import type { Clock } from "../../../env/clock.ts";
import { bufferedBytesMax, headBytesMax } from "../../http1/http-limits.ts";
import type { SocketStream } from "../../http1/socket-stream.ts";
import { isGrpc, type RequestHeaders } from "../../http2/header-fields.ts";
import { Http2Session } from "../../http2/session.ts";
import { streamWindowBytes } from "../../http2/stream.ts";

/** The streams of a held connection count against no budget, so only the first ones are read. */
const streamsMax = 16;

/**
 * Holds a new connection of HTTP/2 until `release` settles. Resolves earlier, with true, if a request arrives that is not
 * gRPC: curl does not wait for the server's settings, as gRPC does. HAProxy waits too, and cannot be told from gRPC, so it
 * must offer HTTP/1.1. The function takes no input, and sends nothing.
 */
export async function holdUnlessPlain(
  socket: SocketStream,
  clock: Clock,
  release: Promise<unknown>,
): Promise<boolean> {
  let [isPlain, isReleased] = [false, false];
  const released = release.then(() => {
    isReleased = true;
  });
  const opened = (_: unknown, headers: RequestHeaders): undefined => {
    isPlain ||= !isGrpc(headers);
  };
  const session = new Http2Session({ opened, hasOutput: () => {} }, streamWindowBytes, headBytesMax);
  const { input } = socket;
  for (let at = 0; !isPlain && !isReleased;) {
    if (at >= bufferedBytesMax || session.streamCount > streamsMax) await released;
    else if (at < input.length)
      at += session.receive(input.view.subarray(at, bufferedBytesMax), clock.monotonicMs());
    else await Promise.race([socket.more(Number.POSITIVE_INFINITY), released]);
  }
  return isPlain;
}
