/**
 * Finds the version of etcd's cluster, which is at most the version of its oldest member. A single member's version proves
 * nothing about the cluster's version.
 *
 * etcd also reports the version at GET /version. But --listen-client-http-urls moves that page to an address that the
 * standby does not know, and a gRPC proxy does not forward the page. The calls in this file use the same connection as the
 * calls that depend on the version.
 */
import { code } from "../../etcd-format/errors.ts";
import { type MemberLink, RemoteError } from "./member-link.ts";
import { minorOf, oldestMinor } from "./remote-methods.ts";

/** From etcd 3.6 on, a member's storage version follows the cluster's version, and the member's status reports it. */
const storageMinor = 6;
const validateAction = 0;
/** etcd gives this error only after it has accepted the target version. Other errors have the same code. */
const downgradingText = "etcdserver: cluster has a downgrade job in progress";

/**
 * Asks etcd for the cluster's minor version, and stores it in the link. Resolves with 5 for 3.5, and 4 for 3.4 or unknown.
 */
export async function clusterMinorOf(link: MemberLink): Promise<number> {
  const { version, storageVersion, downgradeInfo } = await link.call("Status", {});
  link.version = version;
  let minor = minorOf(storageVersion);
  if (minor < storageMinor)
    for (minor = minorOf(version); minor > oldestMinor && !(await isClusterAt(link, minor));) minor--;
  // Older members may start as soon as a downgrade is enabled.
  link.clusterMinor = downgradeInfo?.enabled ? Math.min(minor, minorOf(downgradeInfo.targetVersion)) : minor;
  return link.clusterMinor;
}

/** Tests the cluster's version by validating a downgrade, whose only valid target is one version lower. Linearizable. */
async function isClusterAt(link: MemberLink, minor: number): Promise<boolean> {
  try {
    await link.call("Downgrade", { action: validateAction, version: `3.${minor - 1}.0` });
    return true;
  } catch (error) {
    if (!(error instanceof RemoteError) || error.isAway || error.isForbidden) throw error;
    return error.code === code.failedPrecondition && error.message === downgradingText;
  }
}
