import type { SnapshotHead, SnapshotPiece } from "../api/calls/snapshots.ts";
import { ServiceError } from "../api/service-error.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { AsyncCaller } from "./attempts.ts";
import type { MemberServices } from "./services.ts";
import type { SnapshotCaller } from "./snapshots.ts";

/** The rows of this member's state, for a backup that its own server writes. */
export interface LocalSnapshot extends SnapshotHead, AsyncIterable<Bytes> {
  readonly clusterId: string;
  /** The number of rows in the snapshot. Undefined until the last chunk has been read. */
  rowCount: number | undefined;
}

/**
 * Opens a snapshot with all that this member has applied. `signal` closes it. Rejects with a ServiceError, as its reads do.
 */
export async function openLocalSnapshot(
  { snapshots, authorizer, clusterId }: MemberServices,
  caller: AsyncCaller,
  signal: AbortSignal,
): Promise<LocalSnapshot> {
  const ask = <Answer>(send: (reply: SnapshotCaller<Answer>) => void): Promise<Answer> =>
    new Promise((answered, reject) => {
      const refused: SnapshotCaller<Answer>["refused"] = (status, text) =>
        reject(new ServiceError(status, text));
      const problem = authorizer.refusalOf(caller, { type: "snapshot" });
      if (problem !== undefined) refused(problem.status, problem.text);
      else if (signal.aborted) refused("ErrSnapshot", "The snapshot was given up");
      else send({ source: signal, peer: undefined, answered, refused });
    });
  signal.addEventListener("abort", () => snapshots.left(signal, true));
  const head = await ask<SnapshotHead>((reply) => snapshots.open(reply, true, caller.timeoutMs));
  authorizer.record(caller, "snapshot", {});
  return {
    ...head,
    clusterId,
    rowCount: undefined,
    async *[Symbol.asyncIterator](this: LocalSnapshot) {
      for (let number = 0; this.rowCount === undefined; number++) {
        const { rows, end } = await ask<SnapshotPiece>((reply) => snapshots.read(reply, head.token, number));
        this.rowCount = end?.rowCount;
        // Yield empty chunks too: waiting for the consumer lets other requests run.
        if (end === undefined) yield rows;
      }
    },
  };
}
