/** Keeps the open edit while the user logs in again. It stays in memory, because a draft may be a secret. */
import type { Draft } from "./draft-field.tsx";
import type { Version } from "./key-calls.ts";

export interface Edit {
  /** The key, or the proposal for a new one. */
  readonly key: string;
  /** The version with which the edit began. Null for a new key. */
  readonly version: Version | null;
  /** Undefined if the value is too large to edit. */
  readonly draft: Draft | undefined;
  readonly ttl: string;
}

let kept: Edit | undefined;

export const keptEdit = (): Edit | undefined => kept;

export function keepEdit(edit: Edit | undefined): void {
  kept = edit;
}
