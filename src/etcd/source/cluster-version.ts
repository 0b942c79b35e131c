/**
 * The version of etcd's cluster, which is at most that of its oldest member. A member's own version proves nothing about it.
 *
 * etcd also tells it at GET /version. But --listen-client-http-urls moves that page to an address that the standby does not
 * know, and a proxy of gRPC does not pass it on. These calls take the same connection as the calls that depend on them.
 */
import { code } from "../errors.ts";
import { type MemberLink, RemoteError } from "./member-link.ts";
import { minorOf, oldestMinor } from "./remote-methods.ts";

/** From this version on, the schema of a member's storage follows the cluster's version, and the status tells it. */
const storageMinor = 6;
const validateAction = 0;
/** etcd says this only after it has found the target right. Other refusals share its code. */
const downgradingText = "etcdserver: cluster has a downgrade job in progress";

/** Asks etcd, and notes the answer in the link. Resolves with 5 for 3.5, and with 4 for 3.4 or an unknown version. */
export async function clusterMinorOf(link: MemberLink): Promise<number> {
  const { version, storageVersion, downgradeInfo } = await link.call("Status", {});
  link.version = version;
  let minor = minorOf(storageVersion);
  if (minor < storageMinor)
    for (minor = minorOf(version); minor > oldestMinor && !(await isClusterAt(link, minor)); ) minor--;
  // Older members may start as soon as a downgrade is enabled.
  link.clusterMinor = downgradeInfo?.enabled ? Math.min(minor, minorOf(downgradeInfo.targetVersion)) : minor;
  return link.clusterMinor;
}

/** The only valid target of a downgrade is the version just below the cluster's. The check is linearizable. */
async function isClusterAt(link: MemberLink, minor: number): Promise<boolean> {
  try {
    await link.call("Downgrade", { action: validateAction, version: `3.${minor - 1}.0` });
    return true;
  } catch (error) {
    if (!(error instanceof RemoteError) || error.isAway || error.isForbidden) throw error;
    return error.code === code.failedPrecondition && error.message === downgradingText;
  }
}
