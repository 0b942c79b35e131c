import type { CallOptions } from "../../../client/call-options.ts";
import type { Bytes } from "../../../lib/bytes.ts";
import type { MeteredRequest } from "../../../service/activity/metered-request.ts";
import type { Login } from "../../../wire/users/login.ts";
import type { HttpResponse } from "../../http1/response.ts";
import type { HostCall, HttpHost } from "../http-host.ts";
import type { ConnectionShare } from "../work-limits.ts";
import type { GivenParameters, ParameterName } from "./parameters.ts";
import type { SchemaName } from "./schemas.ts";

/** A request whose parameters are checked and whose body has arrived. */
export interface ApiCall extends HostCall {
  readonly host: HttpHost;
  readonly given: GivenParameters;
  readonly body: Bytes;
  readonly metered: MeteredRequest;
  readonly login: Login | undefined;
  /** The options for the write of a route that is one command. */
  readonly writeOptions: CallOptions;
}

/** One operation of the API. The router and the OpenAPI document both come from the list of routes. */
export interface Route {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** The URL path, with parameters in braces: `/v1/kv/{key}`. Only `{key}` and `{name}` may be empty or contain slashes. */
  readonly path: string;
  /** The OpenAPI `operationId`, which client generators use as the method name. */
  readonly name: string;
  readonly summary: string;
  readonly description?: string;
  readonly query?: readonly ParameterName[];
  /** The parameters of `query` that this route needs, each as the OpenAPI document describes it here. */
  readonly required?: {
    readonly [Name in ParameterName]?: { readonly description: string; readonly schema: object };
  };
  readonly headers?: readonly ("If-Match" | "If-None-Match" | "Last-Event-ID")[];
  /** Whether the request is one command of the log, and so takes Idempotency-Key or Kvraft-Session. */
  readonly isOneCommand?: boolean;
  /** Whether a repeat does no harm, so that the route accepts Idempotency-Key and runs again. Reads and dry runs do too. */
  readonly runsEachTime?: true;
  readonly body?: SchemaName | "application/octet-stream";
  /** Maps each non-error HTTP status to the schema name or media type of its body, or to "" if it has no body. */
  readonly responses: Readonly<Record<number, SchemaName | `${string}/${string}` | "">>;
  /** Whether OPTIONS is answered like GET. HAProxy sends its health checks with that method by default. */
  readonly isProbe?: true;
  /** Whether the route needs no login, and changes nothing. */
  readonly isPublic?: true;
  /**
   * The kind of work that a request to this route counts as. Each kind may use only a share of the HTTP connections
   * (`connectionShares`). Default: "requests".
   */
  readonly counts?: ConnectionShare;
  /** The label under which the metrics count this route's requests. Only routes that read or write keys have one. */
  readonly kind?: "get" | "range" | "put" | "delete" | "transaction";
  /** Whether it is a call for leases or locks, which `top` counts although the route has no `kind`. */
  readonly isCoordination?: true;
  /** Handles a request to this route. Fails with an HttpError or a KVError. */
  readonly answer: (call: ApiCall) => HttpResponse | Promise<HttpResponse>;
}
