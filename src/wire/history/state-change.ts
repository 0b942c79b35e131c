import type { Bytes } from "../../lib/bytes.ts";
import type { KeyRecord } from "../key-record.ts";

/** One step from a state to a later one. Revisions come first, each before its keys. Leases follow. */
export type StateChange =
  | {
      readonly kind: "revision";
      readonly revision: number;
      /** 0 if unknown. */
      readonly wallMs: number;
      /** The number of its author, and whether time has ended its keys. Backups keep neither. */
      readonly principal?: number;
      readonly isExpiry?: boolean;
    }
  | KeyPut
  | { readonly kind: "delete"; readonly key: Bytes }
  /** Drops the known leases. The changes that follow list all leases that exist. */
  | { readonly kind: "forget leases" }
  /** With a `ttlMs` of 0, the lease has ended. */
  | { readonly kind: "lease"; readonly id: string; readonly ttlMs: number }
  /** All rows about users and roles, without the keys that sign tokens. */
  | { readonly kind: "users"; readonly rows: readonly PlainRow[] };

export interface KeyPut {
  readonly kind: "put";
  readonly key: Bytes;
  readonly record: KeyRecord;
  /** The time to live of the record's lease. It is 0 if there is none, or if it had ended when the change was read. */
  readonly ttlMs: number;
  /** Whether the key was pinned to that lease when the change was read. */
  readonly isPinned: boolean;
}

/** A row of the store, without its revisions. */
export interface PlainRow {
  readonly key: Bytes;
  readonly value: Bytes;
}
