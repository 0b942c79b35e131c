import type { Socket } from "../../env/net/net.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { Reservation } from "../../rpc/memory/reservation.ts";
import type { ConnectionUse } from "./connection-table.ts";
import type { HttpRequestHead } from "./request-head.ts";

/**
 * One request and its response, in HTTP/1.1 or HTTP/2. Its methods reject with an HttpError for bad input, or with
 * ClientGone.
 */
export interface Exchange {
  readonly socket: Socket;
  readonly memory: Reservation;
  /** Aborted when the client is gone. */
  readonly signal: AbortSignal;
  /** The status of the response, once it has begun. */
  readonly status: number | undefined;
  /** The size of the request's body, once it is read. */
  readonly requestBytes: number;
  /** How much of the response's body has been written. */
  readonly responseBytes: number;
  readHead(): Promise<HttpRequestHead>;
  /**
   * Reads the request's body. Decide whether to refuse the request before you call this, so that no memory is spent on the
   * body of a refused request.
   */
  readBody(bytesMax: number): Promise<Bytes>;
  /** Protects the connection from being closed in favour of a new one. Returns an error text if the port has no capacity. */
  use(use: ConnectionUse): string | undefined;
  /** Runs `cleanup` when the response is sent or the client is gone. */
  defer(cleanup: () => void): void;
  /** Sets how many bytes this request holds in memory, until the next call or the end of the exchange. */
  hold(bytes: number): void;
}
