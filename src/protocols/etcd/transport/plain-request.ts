import type { EtcdError } from "../../../etcd-format/errors.ts";
import type { Bytes } from "../../../lib/bytes.ts";
import type { Reservation } from "../../../rpc/memory/reservation.ts";
import type { ConnectionUse } from "../../http1/connection-table.ts";
import { type HttpResponse, jsonResponse } from "../../http1/response.ts";
import type { ClientIdentity } from "../logins.ts";

/** A request of HTTP/1.1 or HTTP/2. */
export interface PlainRequest {
  readonly method: string;
  readonly path: string;
  readonly query: string;
  readonly client: ClientIdentity;
  /** Aborted when the client is gone. */
  readonly signal: AbortSignal;
  header(name: string): string | undefined;
  /** Rejects with an HttpError or with ClientGone. */
  readBody(bytesMax: number): Promise<Bytes>;
  /**
   * Marks the connection as in use, so that it is not closed to admit new ones. Returns an error text if the port is full.
   */
  use(use: ConnectionUse): string | undefined;
  /** Returns an empty reservation for the call that the body has asked for. It ends with the request at the latest. */
  reserveForCall(): Reservation;
}

/** The HTTP status for each code of gRPC. */
const httpStatuses = [200, 499, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401];

export function errorResponse({ code, message }: EtcdError): HttpResponse {
  // Clients for etcd 3.4 and 3.5 read the text from `error`.
  return jsonResponse({ error: message, code, message }, httpStatuses[code]);
}
