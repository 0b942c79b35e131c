export const eventKinds = ["put", "delete", "expired"] as const;
export type EventKind = (typeof eventKinds)[number];

/**
 * The position of a row (batch of events) in the store. `revision` is the revision of the row's first event. `part` is
 * normally 0. If the events of a revision do not fit into one row, they continue in rows with `part` 1, 2, and so on.
 */
export interface RowPlace {
  readonly revision: number;
  readonly part: number;
}

/** The `wallMs` of the row with which a restored history begins. */
export const unknownWallMs = 0;
