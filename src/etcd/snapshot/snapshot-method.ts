import { saveInThread } from "../../backup/download.ts";
import { Sha256 } from "../../env/crypto/sha-256.ts";
import { fromHex } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { openLocalSnapshot } from "../../service/local-snapshot.ts";
import { ServiceError } from "../../service/service-error.ts";
import { permit } from "../admin/access.ts";
import type { GrpcCall } from "../call.ts";
import { code, ownError } from "../errors.ts";
import { clusterVersion } from "../version.ts";

/** Sends a backup and then its SHA-256. etcdctl wants those 32 bytes after a multiple of 512. */
export async function sendSnapshot(call: GrpcCall<"SnapshotResponse">): Promise<void> {
  await permit(call, { type: "snapshot" });
  await call.db.catchUp(call);
  const ended = new AbortController();
  call.atEnd(() => ended.abort());
  if (call.isGone) return;
  const stream = await openLocalSnapshot(call.host.services.parts, call, ended.signal).catch(
    (error: unknown) => {
      throw error instanceof ServiceError && error.status === "ErrBusy"
        ? ownError(code.unavailable, error.message)
        : error;
    },
  );
  const file = await saveInThread(
    stream,
    call.host.build.version,
    ended.signal,
    call.settings.snapshotFormat,
  ).catch((error: unknown) => {
    if (!(error instanceof KvraftError)) throw error;
    if (!call.isGone) call.host.log("warn", error.message);
    throw ownError(code.failedPrecondition, error.message);
  });
  for (const warning of file.warnings) call.host.log("warn", `In the snapshot for etcd: ${warning}`);
  const sha = new Sha256();
  let remaining = file.bytes;
  try {
    for await (const blob of file.chunks) {
      sha.update(blob);
      remaining -= blob.length;
      call.send({ remainingBytes: BigInt(remaining), blob, version: clusterVersion });
      await call.room();
    }
  } finally {
    file.close();
  }
  call.send({ blob: fromHex(sha.digestHex()), version: clusterVersion });
}
