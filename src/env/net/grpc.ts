import type { Address } from "../../address/address.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { TlsContext } from "../crypto/tls.ts";

/** A client of gRPC, at the level of messages. It has no timeouts, and never calls back from inside of a method. */
export interface GrpcDialer {
  /** Calls may begin at once. `lost` runs when further ones need another connection, unless `close` came first. */
  connect(address: Address, tls: TlsContext | undefined, lost: () => void): GrpcChannel;
}

/** One connection. It is never made again. */
export interface GrpcChannel {
  /** Sends the only request of a call. `path` is like `/etcdserverpb.KV/Range`. */
  call(path: string, metadata: GrpcMetadata, request: Bytes, handler: GrpcHandler): GrpcExchange;
  /** Ends the open calls as `broken`. */
  close(): void;
}

export type GrpcMetadata = Readonly<Record<string, string>>;

export interface GrpcHandler {
  /** A larger message is not read, and ends the call as `oversized`. */
  readonly messageBytesMax?: number | undefined;
  /** The handler may keep the bytes. */
  message(bytes: Bytes): void;
  /** Nothing follows. */
  ended(end: GrpcEnd): void;
}

export type GrpcEnd =
  /** The status that the server has sent. */
  | { readonly kind: "status"; readonly code: number; readonly text: string }
  /** The server has certainly not got a request that is `unsent`. One that is `broken` may have had its effect. */
  | { readonly kind: "unsent" | "broken"; readonly text: string; readonly isTlsRefusal?: boolean }
  | { readonly kind: "oversized"; readonly text: string; readonly isTlsRefusal?: false };

export interface GrpcExchange {
  /** Grows also while a large message arrives. */
  readonly receivedBytes: number;
  /** Makes the server wait. Some messages may still come. */
  pause(): void;
  resume(): void;
  /** The handler hears nothing more. */
  cancel(): void;
}
