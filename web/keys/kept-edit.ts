/**
 * The open edit. It belongs to no page, so it outlasts Back and the end of a login. It stays in memory, because a draft may
 * be a secret.
 */
import type { Draft } from "./draft-field.tsx";
import type { Version } from "./key-calls.ts";

export interface Edit {
  readonly key: string;
  /** The key with which the edit began, which for a new key is the prefix of the page. */
  readonly proposal: string;
  /** The text in the field of a new key. */
  readonly typedKey: string;
  /** The version with which the edit began. Null for a new key. */
  readonly version: Version | null;
  /** Undefined if the value is too large to edit. */
  readonly draft: Draft | undefined;
  readonly ttl: string;
  /** Whether the user has changed a field. */
  readonly isChanged: boolean;
}

let kept: Edit | undefined;

export const keptEdit = (): Edit | undefined => kept;

/** Opens, changes or closes the editor. Fires the event `edit` on the window. */
export function keepEdit(edit: Edit | undefined): void {
  kept = edit;
  dispatchEvent(new Event("edit"));
}

/** Makes the browser ask before a reload, or before the user leaves the console, while that would lose a change. */
export function guardEdit(): void {
  addEventListener("beforeunload", (event) => kept?.isChanged && event.preventDefault());
}
