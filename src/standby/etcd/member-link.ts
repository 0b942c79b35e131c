import { type Address, formatAddress } from "../../address/address.ts";
import type { Clock } from "../../env/clock.ts";
import type { TlsContext } from "../../env/crypto/tls.ts";
import type { GrpcChannel, GrpcDialer, GrpcEnd, GrpcExchange, GrpcMetadata } from "../../env/net/grpc.ts";
import { singleFlight } from "../../env/tasks/single-flight.ts";
import { withTimeout } from "../../env/tasks/waits.ts";
import { code, errors } from "../../etcd-format/errors.ts";
import { decode } from "../../etcd-format/wire/decode.ts";
import { encode } from "../../etcd-format/wire/encode.ts";
import type { Draft } from "../../etcd-format/wire/messages.ts";
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import {
  minorOf,
  oldestMinor,
  type RemoteMethod,
  type RemoteRequest,
  type RemoteResponse,
  remoteMethods,
} from "./remote-methods.ts";

export type { RemoteMethod, RemoteRequest, RemoteResponse };

/** The timeout of a small call. A member that needs longer counts as unavailable. */
export const answerMsMax = 3_000;
/** Newer versions of etcd give this error when a token is older than the last change of the users. */
const oldTokenText = "etcdserver: revision of auth store is old";
/** With this metadata, a member without a leader refuses a call at once, and ends its streams. */
const needsLeader = { hasleader: "true" };

/** The error of a failed call to etcd. */
export class RemoteError extends Error {
  readonly end: GrpcEnd;

  constructor(end: GrpcEnd) {
    super(end.text);
    this.end = end;
  }

  /** The gRPC status code. Undefined if etcd has not answered. */
  get code(): number | undefined {
    return this.end.kind === "status" ? this.end.code : undefined;
  }

  /** Whether the member is unavailable, so that the call may succeed at another member. */
  get isAway(): boolean {
    // Also count "canceled" and "unknown": a member that stops cancels its calls, and Raft's own errors have no gRPC code.
    const codes: unknown[] = [
      undefined,
      code.unavailable,
      code.canceled,
      code.deadlineExceeded,
      code.unknown,
    ];
    return codes.includes(this.code);
  }

  /** Whether the call failed before it could have any effect. */
  get isUnsent(): boolean {
    return this.end.kind === "unsent" || this.message === errors.noLeader.message;
  }

  get isOversized(): boolean {
    return this.end.kind === "oversized";
  }

  /** Whether etcd has authentication enabled, and rejects the caller. */
  get isForbidden(): boolean {
    return (
      this.code === code.unauthenticated ||
      this.code === code.permissionDenied ||
      [errors.userEmpty.message, errors.authFailed.message, oldTokenText].includes(this.message)
    );
  }
}

export interface MemberOptions {
  readonly clock: Clock;
  readonly dialer: GrpcDialer;
  readonly tls: TlsContext | undefined;
  readonly login: (() => { readonly name: string; readonly password: string }) | undefined;
}

/** A connection to one member of etcd. Its calls reject with a RemoteError. */
export class MemberLink {
  readonly name: string;
  /** The cluster id and the member's version are empty until the first calls have been answered. */
  clusterId = "";
  version = "";
  /** The last result of `clusterMinorOf`. */
  clusterMinor = oldestMinor;
  /** Whether new calls should go to another link. */
  isRetired = false;
  readonly #address: Address;
  readonly #options: MemberOptions;
  readonly #channel: GrpcChannel;
  #metadata: GrpcMetadata = needsLeader;
  #openCalls = 0;

  constructor(address: Address, options: MemberOptions) {
    this.name = formatAddress(address);
    this.#address = address;
    this.#options = options;
    this.#channel = options.dialer.connect(address, options.tls, () => this.retire());
  }

  /** The name in the standby's client certificate, which etcd may take as the user name. */
  get certificateName(): string | undefined {
    return this.#options.tls?.own?.name;
  }

  /** Calls as the standby's user, and logs in again if the token has expired. */
  async call<Method extends RemoteMethod>(
    method: Method,
    request: RemoteRequest<Method>,
    timeoutMs = answerMsMax,
  ): Promise<RemoteResponse<Method>> {
    const metadata = this.#metadata;
    try {
      return await this.send(method, request, metadata, timeoutMs);
    } catch (error) {
      if (!(error instanceof RemoteError && error.isForbidden) || this.#options.login === undefined)
        throw error;
      if (metadata === this.#metadata) await this.logIn();
      return this.send(method, request, this.#metadata, timeoutMs);
    }
  }

  /** Calls without the standby's token. */
  send<Method extends RemoteMethod>(
    method: Method,
    request: RemoteRequest<Method>,
    metadata: GrpcMetadata,
    timeoutMs: number,
  ): Promise<RemoteResponse<Method>> {
    const { since, isLogged } = remoteMethods[method];
    if (since > (isLogged ? this.clusterMinor : minorOf(this.version))) {
      const text = `${method} needs etcd 3.${since} on ${isLogged ? "all members" : "this member"}`;
      return Promise.reject(new RemoteError({ kind: "status", code: code.unimplemented, text }));
    }
    const { promise, resolve, reject } = Promise.withResolvers<RemoteResponse<Method>>();
    let response: Bytes | undefined;
    const ended = (end: GrpcEnd): void => {
      timer.cancel();
      if (--this.#openCalls === 0 && this.isRetired) this.#channel.close();
      if (end.kind !== "status" || end.code !== code.ok) return reject(new RemoteError(end));
      try {
        resolve(responseOf(method, response));
      } catch (error) {
        reject(error);
      }
    };
    const message = (bytes: Bytes): void => {
      response = bytes;
    };
    this.#openCalls++;
    const exchange = start(
      this.#channel,
      method,
      request,
      { ...needsLeader, ...metadata },
      { message, ended },
    );
    const timer = this.#options.clock.after(timeoutMs, () => {
      exchange.cancel();
      ended({ kind: "broken", text: `it has not answered within ${Math.round(timeoutMs)} ms` });
    });
    return promise;
  }

  /** Opens a streaming call on a connection of its own, so that a large transfer delays no other call. */
  stream<Method extends "Watch" | "Snapshot">(
    method: Method,
    request: RemoteRequest<Method>,
    message: (bytes: Bytes) => void,
    ended: (error: RemoteError | undefined) => void,
    messageBytesMax?: number,
  ): MemberStream {
    const channel = this.#options.dialer.connect(this.#address, this.#options.tls, () => {});
    const exchange = start(channel, method, request, this.#metadata, {
      messageBytesMax,
      message,
      ended: (end) => ended(end.kind === "status" && end.code === code.ok ? undefined : new RemoteError(end)),
    });
    const close = (): void => {
      exchange.cancel();
      channel.close();
    };
    return { exchange, close };
  }

  /**
   * Opens a watch, and resolves with the first answer that `read` finds in a response. Resolves with undefined if the watch
   * ends or the timeout passes first.
   */
  probeWatch<Answer>(
    request: RemoteRequest<"Watch">,
    timeoutMs: number,
    read: (response: Bytes) => Answer | undefined,
    messageBytesMax?: number,
  ): Promise<Answer | undefined> {
    const { promise, resolve, reject } = Promise.withResolvers<Answer | undefined>();
    const message = (response: Bytes): void => {
      try {
        const answer = read(response);
        if (answer !== undefined) resolve(answer);
      } catch (error) {
        reject(error instanceof DecodeError ? unreadable(error) : error);
      }
    };
    const ended = (error: RemoteError | undefined): void => (error ? reject(error) : resolve(undefined));
    const stream = this.stream("Watch", request, message, ended, messageBytesMax);
    return withTimeout(this.#options.clock, timeoutMs, promise).finally(stream.close);
  }

  readonly logIn = singleFlight(() => this.#authenticate());

  /** Takes the link out of use. Calls in flight still get their answers. */
  retire(): void {
    this.isRetired = true;
    if (this.#openCalls === 0) this.#channel.close();
  }

  close(): void {
    this.isRetired = true;
    this.#channel.close();
  }

  async #authenticate(): Promise<void> {
    const login = this.#options.login?.();
    if (login === undefined) return;
    try {
      const { token } = await this.send("Authenticate", login, {}, answerMsMax);
      this.#metadata = { ...needsLeader, token };
    } catch (error) {
      if (!(error instanceof RemoteError) || error.message !== errors.authNotEnabled.message) throw error;
      this.#metadata = needsLeader;
    }
  }
}

export interface MemberStream {
  readonly exchange: GrpcExchange;
  close(): void;
}

function start<Method extends RemoteMethod>(
  channel: GrpcChannel,
  method: Method,
  request: RemoteRequest<Method>,
  metadata: GrpcMetadata,
  handler: Parameters<GrpcChannel["call"]>[3],
): GrpcExchange {
  const { service, input } = remoteMethods[method];
  const bytes = input === "Nothing" ? emptyBytes : encode(input, request as Draft<typeof input>);
  return channel.call(`/etcdserverpb.${service}/${method}`, metadata, bytes, handler);
}

export function responseOf<Method extends RemoteMethod>(
  method: Method,
  bytes: Bytes | undefined,
): RemoteResponse<Method> {
  try {
    if (bytes === undefined) throw new DecodeError("there is none");
    return decode(remoteMethods[method].output, bytes) as RemoteResponse<Method>;
  } catch (error) {
    throw error instanceof DecodeError ? unreadable(error) : error;
  }
}

export function unreadable({ message }: DecodeError): RemoteError {
  return new RemoteError({ kind: "broken", text: `its answer cannot be read: ${message}` });
}

/** Converts a revision, an index or a size to a number. Throws a RemoteError if the value is impossible for etcd. */
export function counted(value: bigint): number {
  if (value >= 0n && value < 2n ** 50n) return Number(value);
  throw unreadable(new DecodeError(`it has the number ${value}`));
}
