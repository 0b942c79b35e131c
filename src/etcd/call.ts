import type { EtcdSettings } from "../config/etcd-settings.ts";
import type { Clock } from "../env/clock.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { Requester } from "../service/attempts.ts";
import type { KeyValues } from "../service/key-values.ts";
import type { RequestKind } from "../service/request-meter.ts";
import type { EtcdHost } from "./etcd-host.ts";
import type { Client } from "./logins.ts";
import type { Draft, Message, MessageName } from "./wire/messages.ts";

/** Some items of a response's list, encoded already. So a large response is built over many turns of the event loop. */
export interface Part {
  /** Protobuf, or the JSON text of each field. */
  readonly content: Bytes | Readonly<Record<string, string>>;
  readonly bytes: number;
}

/** One call of a client, by gRPC or through the JSON gateway. `Output` names the message of its responses. */
export interface Call<Output extends MessageName = MessageName> extends Requester {
  readonly host: EtcdHost;
  readonly db: KeyValues;
  readonly client: Client;
  readonly clock: Clock;
  readonly settings: EtcdSettings;
  /** The size of the encoded request. */
  readonly requestBytes: number;
  /** Calls with the same format can share a `Part`. */
  readonly format: "protobuf" | "json";
  header(revision: number): Draft<"ResponseHeader">;
  /** The part counts as memory of the connection once it is kept or sent. */
  encode(draft: Draft<Output>): Part;
  /** Keeps a part for the next response. Throws an EtcdError if that response grows beyond what a connection may hold. */
  keep(part: Part): void;
  /** Sends one response of a stream, after the kept parts. */
  send(draft: Draft<Output>): void;
  /** Resolves when the client has read enough for the next response. Rejects when the call has ended. */
  room(): Promise<void>;
  /** Resolves in a later turn of the event loop. Rejects when the call has ended. */
  pause(): Promise<void>;
  /** Ends the call with an error of any kind. */
  fail(error: unknown): void;
  /** Runs `cleanup` when the call ends, for whatever reason. Returns a function that takes this back. */
  atEnd(cleanup: () => void): () => void;
}

/** Takes the requests of a stream. The next request waits until the promise of the last one has resolved. */
export interface Receiver<Input extends MessageName> {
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
  /** Whether a member also answers it below feature level 5, and ignores the caller's token. */
  readonly isPublic?: boolean;
}

type Handler<Input extends MessageName, Output extends MessageName> =
  | { answer(call: Call<Output>, request: Message<Input>): Promise<Draft<Output>> }
  /** Sends any number of responses. */
  | { stream(call: Call<Output>, request: Message<Input>): Promise<void> }
  /** Takes any number of requests, too. */
  | { open(call: Call<Output>): Receiver<Input> };

export type Method = Described<MessageName, MessageName> & Handler<MessageName, MessageName>;

/** Checks that the handler fits the named messages. */
export function method<Input extends MessageName, Output extends MessageName>(
  described: Described<Input, Output> & Handler<Input, Output>,
): Method {
  return described as Method;
}
