import { ServiceError } from "../../../api/service-error.ts";
import { saveInThread } from "../../../backup/download.ts";
import { defaultSnapshotFormat } from "../../../config/defaults.ts";
import { Sha256 } from "../../../env/crypto/sha-256.ts";
import { code, ownError } from "../../../etcd-format/errors.ts";
import { encodePooled } from "../../../etcd-format/wire/encode.ts";
import { fromHex } from "../../../lib/bytes.ts";
import { KvraftError } from "../../../lib/error.ts";
import { openLocalSnapshot } from "../../../service/local-snapshot.ts";
import type { GrpcCall } from "../call.ts";
import { clusterVersion } from "../version.ts";
import { permit } from "./access.ts";

/**
 * Sends a backup and then its SHA-256. etcdctl wants those 32 bytes after a multiple of 512. Without a quorum it sends this
 * member's own state, as etcd does: that may be the last copy. A member that is behind a working leader refuses instead.
 */
export async function sendSnapshot(call: GrpcCall<"SnapshotResponse">): Promise<void> {
  await permit(call, { type: "snapshot" });
  const isCurrent = await call.host.services.catchUp(call.timeoutMs / 2);
  const { status, nodeId } = call.host.services.requireMember();
  if (!isCurrent && status.leader !== undefined && status.leader !== nodeId)
    throw ownError(
      code.unavailable,
      `this member is behind its cluster; save the snapshot at ${status.leaderAddress}`,
    );
  const ended = new AbortController();
  call.atEnd(() => ended.abort());
  if (call.isGone) return;
  const member = call.host.services.requireMember();
  const stream = await openLocalSnapshot(member, call, ended.signal).catch((error: unknown) => {
    throw error instanceof ServiceError && error.status === "ErrBusy"
      ? ownError(code.unavailable, error.message)
      : error;
  });
  const file = await saveInThread(
    stream,
    call.host,
    ended.signal,
    call.settings.snapshotFormat ?? defaultSnapshotFormat,
  ).catch((error: unknown) => {
    if (!(error instanceof KvraftError)) throw error;
    if (!call.isGone) call.host.log("warn", error.message);
    throw ownError(code.failedPrecondition, error.message);
  });
  if (!isCurrent)
    call.host.log(
      "warn",
      `No quorum has confirmed the snapshot: it has this member's own state, ` +
        `at revision ${stream.revision}, and may lack later writes`,
    );
  member.snapshots.warnings = file.warnings.map((warning) => `in its last snapshot for etcd: ${warning}`);
  for (const warning of file.warnings) call.host.log("warn", `In the snapshot for etcd: ${warning}`);
  const sha = new Sha256();
  let remaining = file.bytes;
  try {
    for await (const blob of file.chunks) {
      sha.update(blob);
      remaining -= blob.length;
      call.send({}, [
        encodePooled("SnapshotResponse", { remainingBytes: remaining, blob, version: clusterVersion }),
      ]);
      await call.room();
    }
  } finally {
    file.close();
  }
  call.send({ blob: fromHex(sha.digestHex()), version: clusterVersion });
}
