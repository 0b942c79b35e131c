import type { MemberPurgeStatus } from "../api/status.ts";
import { isFlat } from "../offline/layout.ts";
import { oldDirectoriesIn } from "./disk-report.ts";
import type { Node } from "./node.ts";

/** Returns how far a member is with the last purge. Undefined if it knows of none. */
export function purgeReportOf(node: Node): MemberPurgeStatus | undefined {
  const { machine, purge, env, config } = node.replica;
  if (machine.purgeIndex === 0) return undefined;
  const { dataDir } = config;
  const oldCopies = oldDirectoriesIn(env.disk, dataDir).map((name) => `${dataDir}/${name}`);
  if (!isFlat(dataDir) && env.disk.exists(`${dataDir}.imported`)) oldCopies.push(`${dataDir}.imported`);
  const waitsFor = purge.problem ?? causesOf(node).join(", and ");
  return {
    index: machine.purgeIndex,
    finishedIndex: purge.finishedIndex,
    ...(purge.step && { step: purge.step }),
    ...(waitsFor !== "" && { waitsFor }),
    oldCopies,
  };
}

function causesOf({ replica, services }: Node): string[] {
  const { purge, members, machine, store, clusterSpace, directory } = replica;
  if (purge.step !== "log" && purge.step !== "readers") return [];
  const causes = services.snapshots
    .holdersOf(purge.logEnd)
    .map((peer) =>
      peer === undefined
        ? "a backup or a new standby is reading a snapshot"
        : `a snapshot is being sent to ${members.addressOf(peer)}`,
    );
  if (purge.step === "log")
    return [
      ...causes,
      ...clusterSpace.retention
        .votersBefore(purge.logEnd)
        .map((id) => `${members.addressOf(id)} needs the log, because it may have no space for a snapshot`),
      ...purge.laggingFollowers.map(
        ({ nodeId }) => `${members.addressOf(nodeId)} is catching up from the log`,
      ),
    ];
  if (machine.feedsPinObsoleteFiles) {
    const standbys =
      services.standby.status()?.standbys?.map(({ address }) => `the standby ${address}`) ?? [];
    if (standbys.length === 0 || replica.config.backup?.continuousMs !== undefined)
      standbys.push("the continuous backup");
    causes.push(`${standbys.join(" or ")} has not read the discarded history yet`);
  }
  if (causes.length === 0 && store.state.runs.pinnedBytes > 0) causes.push("a long read uses the old files");
  const temporary = purge.leftPaths.find((path) => !path.startsWith(`${directory.storeDirectory}/`));
  if (temporary !== undefined) causes.push(`a backup or a standby's first copy still uses "${temporary}"`);
  return [...new Set(causes)];
}
