import type { Clock } from "../../env/clock.ts";
import type { Draft, Message, MessageName } from "../../etcd-format/wire/messages.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { MeteredRequest } from "../../service/activity/metered-request.ts";
import type { AsyncCaller } from "../../service/attempts.ts";
import type { KeyValues } from "../../service/key-values.ts";
import type { CallSpan, EtcdHost } from "../../service/port-host.ts";
import type { RequestKind } from "../../service/request-meter.ts";
import type { ConnectionUse } from "../http1/connection-table.ts";
import type { ClientIdentity } from "./logins.ts";
import type { Metadata } from "./metadata.ts";
import type { OutputBudget } from "./output-budget.ts";

/** One call of a client, by gRPC or through the JSON gateway. `Output` names the message of its responses. */
export interface GrpcCall<Output extends MessageName = MessageName> extends AsyncCaller, MeteredRequest {
  readonly login: MeteredRequest["login"];
  /** Whether the call must show a login before it may learn anything about the cluster, and has shown none. */
  isStranger: boolean;
  readonly host: EtcdHost;
  readonly db: KeyValues;
  readonly client: ClientIdentity;
  readonly metadata: Metadata;
  readonly clock: Clock;
  readonly settings: EtcdHost["settings"];
  readonly budget: OutputBudget;
  /** Undefined unless the call is sampled for tracing. */
  readonly span: CallSpan | undefined;
  /** The size of the encoded request. */
  readonly requestBytes: number;
  header(revision: number): Draft<"ResponseHeader">;
  /** Encodes a part of a response. Parts that follow each other are one message, whose list has the items of all. */
  encode(draft: Draft<Output>): Bytes;
  /** Sends one response. The parts hold the items of its list. */
  send(draft: Draft<Output>, parts?: readonly Bytes[]): void;
  /** Sends one response that consists of these parts. */
  sendEncoded(parts: readonly Bytes[]): void;
  /** Begins a response of this size, whose parts follow by `write`. */
  begin(bytes: number): void;
  /** A pooled part goes back to its pool when it is sent. */
  write(part: Bytes): void;
  /** Resolves when the client has read enough for the next response. Rejects when the call has ended. */
  room(): Promise<void>;
  /** Resolves after that time, or in a later iteration of the event loop. Rejects when the call has ended. */
  pause(ms?: number): Promise<void>;
  /** Ends the call with an error of any kind. */
  fail(error: unknown): void;
  /**
   * Runs `cleanup` when the call ends, for whatever reason. The client learns of a failure only after the promise of a
   * cleanup has resolved. Returns a function that takes this back.
   */
  atEnd(cleanup: () => void | Promise<void>): () => void;
}

/** Takes the requests of a stream. The next request waits until the promise of the last one has resolved. */
export interface StreamReceiver<Input extends MessageName> {
  receive(request: Message<Input>): Promise<void> | undefined;
  /** The client sends nothing more. The call ends with success when the returned promise resolves. */
  ended(): Promise<void>;
}

interface Described<Input, Output> {
  /** The path of gRPC, such as `etcdserverpb.KV/Range`. */
  readonly name: string;
  /** The paths of the JSON gateway, below `/v3/`. */
  readonly routes: readonly string[];
  readonly input: Input;
  readonly output: Output;
  /** The row of the metrics in which its calls are timed. */
  readonly kind?: RequestKind;
  /** Whether the method ignores the caller's token, and is also answered before the member has applied its log. */
  readonly isPublic?: boolean;
  /** Whether a public method still checks a token, if the caller sends one. */
  readonly checksToken?: boolean;
  /** Whether its single answer may take any time, as that of a lock does. */
  readonly mayWait?: boolean;
  /**
   * How the method's calls count when the port is at its connection limit. Default: "stream" if long-lived, otherwise
   * "call".
   */
  readonly use?: ConnectionUse;
}

type Handler<Input extends MessageName, Output extends MessageName> =
  /** Resolves with the response, or with undefined after sending it. */
  | { answer(call: GrpcCall<Output>, request: Message<Input>): Promise<Draft<Output> | undefined> }
  /** Sends any number of responses. */
  | { stream(call: GrpcCall<Output>, request: Message<Input>): Promise<void> }
  /** Takes any number of requests, too. */
  | { open(call: GrpcCall<Output>): StreamReceiver<Input> };

export type GrpcMethod = Described<MessageName, MessageName> & Handler<MessageName, MessageName>;

/** Checks that the handler fits the named messages. */
export function grpcMethod<Input extends MessageName, Output extends MessageName>(
  described: Described<Input, Output> & Handler<Input, Output>,
): GrpcMethod {
  return described as GrpcMethod;
}

/** Whether calls of the method stay open as long as their client wants. */
export function isLongLived(method: GrpcMethod): boolean {
  return !("answer" in method) || method.mayWait === true;
}

export function useOf(method: GrpcMethod): ConnectionUse {
  return method.use ?? (isLongLived(method) ? "stream" : "call");
}
