import { useLayoutEffect, useMemo, useRef } from "preact/hooks";
import { changedLines } from "./changed-lines.ts";
import { DiffView } from "./diff-view.tsx";
import { bytesOf, type Draft } from "./draft-field.tsx";
import type { Version } from "./key-calls.ts";
import { ValueView } from "./value-view.tsx";

export interface Conflict {
  /** The other writer's version. Null if the key has been deleted. */
  readonly stored: Version | null;
  /** Whether the key has changed once more since the user saw the conflict. */
  readonly isRepeated: boolean;
}

function differenceOf(stored: Version | null, draft: Draft | undefined): string[] | undefined {
  try {
    return stored && draft ? changedLines(stored.value, bytesOf(draft)) : undefined;
  } catch {
    // The user is still typing a pair of hexadecimal digits.
    return undefined;
  }
}

interface ConflictProps {
  readonly name: string;
  readonly conflict: Conflict;
  readonly draft: Draft | undefined;
}

/** Shows what "Overwrite" would change. The lines follow the draft, so that the user can merge by hand. */
export function ConflictView({ name, conflict, draft }: ConflictProps) {
  const { stored, isRepeated } = conflict;
  const note = useRef<HTMLParagraphElement>(null);
  // The focus scrolls the note into view, and leaves the button that a second Enter would press.
  useLayoutEffect(() => note.current!.focus(), [conflict]);
  const lines = useMemo(() => differenceOf(stored, draft), [stored, draft]);
  const event = stored
    ? `has changed ${isRepeated ? "again" : "since you began"}, at revision ${stored.modified}`
    : "has been deleted";
  return (
    <section class="conflict stack" aria-label="Conflict">
      <p ref={note} tabIndex={-1} class="note bad" role="alert">
        The key {event}. Nothing was written. Overwrite{" "}
        {stored ? "the stored value" : "to create the key again"}, or discard your change.
      </p>
      {stored && (
        <div>
          {lines === undefined ? (
            <>
              <h3>The stored value</h3>
              <ValueView name={name} value={stored.value} />
            </>
          ) : lines.length === 0 ? (
            <h3>The stored value is the same as yours</h3>
          ) : (
            <>
              <h3>The stored value (-) and yours (+)</h3>
              <DiffView lines={lines} />
            </>
          )}
        </div>
      )}
    </section>
  );
}
