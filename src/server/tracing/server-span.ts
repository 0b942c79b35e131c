import { type Span, SpanStatusCode } from "@opentelemetry/api";
import { grpcCodeNames } from "../../service/call-counts.ts";
import type { CallSpan } from "../../service/port-host.ts";
import type { Services } from "../../service/services.ts";
import type { Login } from "../../wire/users/login.ts";

/** The codes as gRPC's specification spells them, such as DEADLINE_EXCEEDED. */
const grpcStatuses = grpcCodeNames.map((name) =>
  name
    .replace("Canceled", "Cancelled")
    .replace(/(?<=[a-z])(?=[A-Z])/g, "_")
    .toUpperCase(),
);
/** By OpenTelemetry's conventions, a mistake of the client is no error of the server's span. */
const grpcServerErrors = [
  "UNKNOWN",
  "DEADLINE_EXCEEDED",
  "UNIMPLEMENTED",
  "INTERNAL",
  "UNAVAILABLE",
  "DATA_LOSS",
];
const httpMethods = ["GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH"];

/** Describes a call by OpenTelemetry's semantic conventions. */
export class ServerSpan implements CallSpan {
  login: Login | undefined;
  route: string | undefined;
  requestBytes = 0;
  responseBytes = 0;
  readonly #span: Span;
  readonly #services: Services;

  constructor(span: Span, services: Services) {
    this.#span = span;
    this.#services = services;
  }

  get headers(): Record<string, string> {
    const { traceId, spanId, traceState } = this.#span.spanContext();
    const tracestate = traceState?.serialize();
    return { traceparent: `00-${traceId}-${spanId}-01`, ...(tracestate && { tracestate }) };
  }

  endGrpc(method: string, code: number): void {
    const status = grpcStatuses[code] ?? "UNKNOWN";
    this.#span.setAttributes({
      "rpc.system.name": "grpc",
      "rpc.method": method,
      "rpc.response.status_code": status,
      "kvraft.request.size": this.requestBytes,
      "kvraft.response.size": this.responseBytes,
    });
    this.#end(method, grpcServerErrors.includes(status) ? status : undefined);
  }

  endHttp(method: string, status: number | undefined): void {
    const known = httpMethods.find((each) => each === method);
    this.#span.setAttributes({
      "http.request.method": known ?? "_OTHER",
      "http.route": this.route,
      "http.response.status_code": status,
      "http.request.body.size": this.requestBytes,
      "http.response.body.size": this.responseBytes,
    });
    const name = this.route === undefined ? (known ?? "HTTP") : `${known} ${this.route}`;
    this.#end(name, status !== undefined && status >= 500 ? String(status) : undefined);
  }

  #end(name: string, error: string | undefined): void {
    const user = this.login && this.#services.member?.users.withPrincipal(this.login.principal)?.name;
    if (user !== undefined) this.#span.setAttribute("user.name", user);
    if (error !== undefined)
      this.#span.setAttribute("error.type", error).setStatus({ code: SpanStatusCode.ERROR });
    this.#span.updateName(name).end();
  }
}
