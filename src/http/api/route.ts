import type { KVClient } from "../../client/kv-client.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { HttpHost } from "../http-host.ts";
import type { Counted, RequestAdmission } from "../request-admission.ts";
import type { Exchange } from "../wire/exchange.ts";
import type { HttpResponse } from "../wire/response.ts";
import type { TurnBudget } from "../wire/turn-budget.ts";
import type { Given, ParameterName } from "./parameters.ts";
import type { SchemaName } from "./schemas.ts";

/** A request whose parameters are checked and whose body has arrived. */
export interface ApiCall {
  readonly host: HttpHost;
  readonly given: Given;
  readonly headers: ReadonlyMap<string, string>;
  readonly body: Bytes;
  readonly exchange: Exchange;
  readonly admission: RequestAdmission;
  readonly turns: TurnBudget;
  /** A client of this server with the credentials of the request. Reading this property opens the client. */
  readonly client: KVClient;
}

/** One operation of the API. The router and the OpenAPI document both come from the list of routes. */
export interface Route {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** A parameter stands in braces. Only `{key}` may be empty or contain slashes. */
  readonly path: string;
  /** The name of the operation in generated clients. */
  readonly name: string;
  readonly summary: string;
  readonly query?: readonly ParameterName[];
  readonly headers?: readonly ("If-Match" | "If-None-Match" | "Last-Event-ID")[];
  readonly body?: SchemaName | "application/octet-stream";
  /** For each status that is no error: the JSON schema or the media type of the body. Empty without a body. */
  readonly responses: Readonly<Record<number, SchemaName | `${string}/${string}` | "">>;
  /** Whether the route needs no login, and changes nothing. */
  readonly isPublic?: true;
  /** The limit that the request counts towards. Default: the limit of ordinary requests. */
  readonly counts?: Counted;
  /** Rejects with an HttpError or a KVError. */
  readonly answer: (call: ApiCall) => HttpResponse | Promise<HttpResponse>;
}
