/** What a member reports about its configuration file, which is all that outlives its disk. */
import { formatAddresses, placeOf, placeOfText } from "../../address/address.ts";
import type { ConditionDetails } from "../../api/conditions.ts";
import { configLinesOf } from "../../api/config-lines.ts";
import type { ConfigurationStatus } from "../../api/status.ts";
import type { ServerConfig } from "../../config/config.ts";
import { changedHistoryText } from "../../config/reload.ts";
import type { Replica } from "../replica.ts";

/** Whether the server finds its cluster without `servers`: under the chart, or by the peer URLs of etcd's flags. */
function isManaged({ membership, etcd }: ServerConfig): boolean {
  return (
    membership?.whenRemoved === "wait" || membership?.peerUrls !== undefined || etcd?.nativeClients === true
  );
}

export function fileReportOf(file: ServerConfig): ConfigurationStatus | undefined {
  const history = changedHistoryText(file.history);
  const { servers, dataDir, isMeByHostName } = file;
  return isManaged(file)
    ? undefined
    : {
        servers: formatAddresses(servers),
        dataDir,
        ...(isMeByHostName && { isMeByHostName }),
        ...(history && { history }),
      };
}

/** Returns a condition if the cluster has other members, and the file lists none of them. */
export function outdatedServersOf(
  file: ServerConfig,
  { members, identity }: Replica,
): ConditionDetails | undefined {
  const all = members.inForce.list.map((member) => ({
    ...member,
    address: members.addressOf(member.nodeId),
  }));
  const own = members.addressOf(identity.nodeId);
  const others = all.map(({ address }) => placeOfText(address)).filter((each) => each !== placeOfText(own));
  if (isManaged(file) || own === "" || others.length === 0) return undefined;
  if (file.servers.some((server) => others.includes(placeOf(server)))) return undefined;
  const lines = configLinesOf(all, own, file).map((line) => `\`${line}\``);
  return {
    message:
      "The setting servers lists no other member, so a restore or the loss of this disk would split the cluster",
    remedy: `Write ${lines.join(", ")} into the configuration of ${own}. A reload ends this warning`,
  };
}
