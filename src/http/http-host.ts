import type { KVClient, NodeStatus, SnapshotStream } from "../client/kv-client.ts";
import type { Limits, LogLevel } from "../config/config.ts";
import type { HttpSettings } from "../config/http-settings.ts";
import type { Env } from "../env/env.ts";
import type { Socket, SocketHandler } from "../env/net.ts";
import type { Address } from "../lib/address.ts";
import type { Bytes } from "../lib/bytes.ts";

/** Everything that the HTTP port needs from the program around it. */
export interface HttpHost {
  readonly env: Pick<Env, "clock" | "net">;
  readonly settings: HttpSettings;
  readonly limits: Pick<Limits, "keyBytes" | "valueBytes" | "clientBytes">;
  readonly log: (level: LogLevel, line: string) => void;
  readonly build: { readonly version: string; readonly commit: string; readonly runtime: string };
  /** The address of this server's native port. */
  readonly address: Address;
  /** Hands a connection to this server's native port. */
  accept(socket: Socket): SocketHandler;
  /** Asks all other members for their status. */
  statusOfPeers(): Promise<NodeStatus[]>;
  /** Parses the JSON of `kvraft txn`. Throws a KvraftError. */
  parseTransaction(json: Bytes): ParsedTransaction;
  /** Writes a backup into a temporary file, outside of the event loop. Rejects with a KvraftError or a KVError. */
  saveBackup(snapshot: SnapshotStream, signal: AbortSignal): Promise<BackupFile>;
}

/** Runs a transaction. Resolves with a function that returns the result as `kvraft txn -o json` prints it. */
export type ParsedTransaction = (client: KVClient) => Promise<() => { readonly revision: number }>;

export interface BackupFile {
  readonly bytes: number;
  readonly chunks: AsyncIterable<Bytes>;
  /** Frees the space of the file. */
  close(): void;
}
