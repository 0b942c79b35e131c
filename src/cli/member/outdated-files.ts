import { placeOfText } from "../../address/address.ts";
import { leaderOf } from "../../api/cluster-health.ts";
import { configLinesOf, listOrderOf } from "../../api/config-lines.ts";
import type { NodeStatus } from "../../api/status.ts";
import type { MemberList } from "../../client/cluster/member-list.ts";
import { KVError } from "../../client/kv-error.ts";
import type { Client, Context } from "../context.ts";

/** Prints the lines that each member's configuration needs after a change of the members. */
export async function tellOutdatedFiles(context: Context, client: Client): Promise<void> {
  try {
    const text = outdatedFiles(await client.members(), await client.status());
    if (text !== "") context.stderr.write(text);
  } catch (error) {
    // The change is done, and a script must see that. `status` has the lines too.
    if (!(error instanceof KVError)) throw error;
  }
}

function outdatedFiles({ members, removed }: MemberList, nodes: readonly NodeStatus[]): string {
  const leading = leaderOf(nodes)?.configuration;
  if (leading === undefined) return "";
  const present = listOrderOf(members);
  const gone = removed.map(({ address }) => placeOfText(address)).filter((each) => !present.includes(each));
  const files = members.map(({ nodeId, address }) => {
    const file = nodes.find((node) => node.nodeId === nodeId)?.configuration;
    return { ...file, address, listed: file?.servers.split(" ").map(placeOfText) ?? [] };
  });
  // The files may list servers that are still to be added.
  const areCurrent = files.every(
    ({ listed }) =>
      present.every((each) => listed.includes(each)) && !gone.some((each) => listed.includes(each)),
  );
  const blocks = files.flatMap(({ address, listed, dataDir, history }) => {
    const isCurrent = areCurrent || `${listed}` === `${present}`;
    const lines = [
      ...(isCurrent ? [] : configLinesOf(members, address, dataDir)),
      // Only the setting of the member that leads counts, so the history would shrink at the next election.
      ...(leading.history === undefined || history === leading.history
        ? []
        : [`history: ${leading.history}`]),
    ];
    const title = dataDir === undefined ? `${address} (also set dataDir to its present directory)` : address;
    return lines.length === 0 ? [] : [`  ${title}:`, ...lines.map((line) => `    ${line}`)];
  });
  if (blocks.length === 0) return "";
  const why = "Without them, a restore or a lost disk can split the cluster";
  return `kvraft: Write these lines into the servers' configurations. ${why}.\n${blocks.join("\n")}\n`;
}
