/**
 * Checks for changes that a standby must not take from its source. They depend on settings, so they run before a proposal.
 */

import { ServiceError } from "../api/service-error.ts";
import type { Limits, ServerConfig } from "../config/config.ts";
import { type Bytes, fromUtf8 } from "../lib/bytes.ts";
import { abridged } from "../lib/text.ts";
import type { Replica } from "../replica/replica.ts";
import { type FeatureLevel, passwordsLevel } from "../wire/feature-level.ts";
import type { StateChange } from "../wire/history/state-change.ts";
import { attachedBytesMax, leasesMax } from "../wire/state-limits.ts";
import { decodeUserRow } from "../wire/users/user-rows.ts";
import { LastingHalt, SourceError } from "./source.ts";

export function checkChange(change: StateChange, config: ServerConfig, level: FeatureLevel): void {
  const tooLarge =
    change.kind === "put" && recordSizeProblemOf(change.key, change.record.value.length, config.limits);
  // The change stays in the source's history, and these limits change only at a restart.
  if (tooLarge) throw new LastingHalt(tooLarge);
  if (change.kind !== "users") return;
  const rows = change.rows.map(({ key, value }) => decodeUserRow(key, value));
  // Until then, a member may go back to a release that cannot read such a row.
  if (level < passwordsLevel && rows.some((row) => "older" in row))
    throw halt(
      "the source rotates a password, which needs feature level 9",
      'run "kvraft upgrade finalize" at the standby',
    );
  const isAuthEnabled = rows.some((row) => row.kind === "meta" && row.isEnabled);
  const problem = openPortProblemOf(config, isAuthEnabled);
  if (problem !== undefined) throw new SourceError("halted", problem);
}

/** Returns an error message if a record is beyond the limits of this server. */
export function recordSizeProblemOf(key: Bytes, valueBytes: number, limits: Limits): string | undefined {
  const [part, bytes] =
    key.length > limits.keyBytes ? (["key", key.length] as const) : (["value", valueBytes] as const);
  const setting = `${part}Bytes` as const;
  if (bytes <= limits[setting]) return undefined;
  const shown = JSON.stringify(abridged(fromUtf8(key.subarray(0, 256))));
  return haltText(
    `the source's key ${shown} has ${part === "key" ? "" : "a value of "}${bytes} bytes, ` +
      `and at most ${limits[setting]} are allowed here`,
    `raise limits.${setting} on the standby's servers, and restart them`,
  );
}

/**
 * Throws if the standby has no space for `bytes` of changes. Its quota does not count, because the quota would refuse the
 * very deletions that free space. For the same reason, the changes may use the reserve of a full disk. A corrupt member that
 * waits for its repair cannot free space, so its growing log halts the standby.
 */
export function checkRoom({ clusterSpace, space, machine }: Replica, bytes: number): void {
  if (clusterSpace.retiredRefusal !== "")
    throw new SourceError("halted", `The standby cannot follow. ${clusterSpace.retiredRefusal}`);
  const verdict = space.admitFromSource(bytes);
  if (verdict === "soon") throw new ServiceError("ErrBusy", "The standby is freeing disk space");
  if (verdict === "never") throw halt("its disk is full", "free space on that disk, or enlarge it");
  if (
    machine.areLeasesWhole &&
    (machine.leases.size > leasesMax || machine.leases.attachedBytes > attachedBytesMax)
  )
    throw finalHalt(
      `it holds more than ${leasesMax} leases, or more than ${attachedBytesMax} bytes of keys with leases`,
      "revoke leases at the source, and seed the standby again",
    );
}

/** Returns an error message if anybody could read at the standby the data that needs a certificate at the source. */
export function openPortProblemOf(
  { standby, secure, tls, etcd, insecurePeers }: ServerConfig,
  isAuthEnabled: boolean,
): string | undefined {
  if (standby?.tls?.cert === undefined || isAuthEnabled || secure) return undefined;
  const urls = [...(etcd?.listen ?? []), ...(etcd?.httpListen ?? [])];
  const isPlain = urls.some((url) => url.isTls === false && !("path" in url));
  if (tls?.clientAuth === "required" && !isPlain && insecurePeers !== true) return undefined;
  return (
    "The standby shows a certificate to its source, which has no users, but anybody could read the copy here. Demand " +
    "certificates on each port (tls.clientCa with tls.clientAuth: required, or --client-cert-auth, and no http:// URL), " +
    "or remove standby.cert if the source needs none"
  );
}

export function halt(cause: string, wayOut: string): SourceError {
  return new SourceError("halted", haltText(cause, wayOut));
}

/** A halt that only a new seed ends. */
export function finalHalt(cause: string, wayOut: string): SourceError {
  return new LastingHalt(haltText(cause, wayOut));
}

function haltText(cause: string, wayOut: string): string {
  return `The standby cannot follow: ${cause}; ${wayOut}`;
}
