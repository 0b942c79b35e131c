import { isLoopbackHost, parseAddress, placeOfText } from "../../address/address.ts";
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
  const localCount = members.filter(({ address }) =>
    isLoopbackHost(parseAddress(address)?.host ?? ""),
  ).length;
  // A loopback address among remote ones has a warning of its own, and must not spread.
  if (leading === undefined || (localCount > 0 && localCount < members.length)) return "";
  const present = listOrderOf(members);
  const gone = removed.map(({ address }) => placeOfText(address)).filter((each) => !present.includes(each));
  const files = members.map(({ nodeId, address }) => {
    const file = nodes.find((node) => node.nodeId === nodeId)?.configuration;
    return {
      ...file,
      address,
      listed: file?.servers.split(" ").map(placeOfText) ?? [],
    };
  });
  // The files may list servers that are still to be added. A restore needs the same list in all, and in the same spelling.
  const areCurrent = files.every(
    ({ listed, servers }) =>
      servers === files[0]!.servers &&
      present.every((each) => listed.includes(each)) &&
      !gone.some((each) => listed.includes(each)),
  );
  const spellings = new Map(members.map(({ address }) => [placeOfText(address), address]));
  const wanted = present.map((each) => spellings.get(each)).join(" ");
  const blocks = files.flatMap(({ address, servers, dataDir, history }) => {
    const isCurrent = areCurrent || servers === wanted;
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
  const what = "Write these lines into the servers' configurations, and restart the servers one at a time";
  const outage =
    members.length === 2 ? " Two servers tolerate no failure, so each restart is a short outage." : "";
  return `kvraft: ${what}. ${why}.${outage}\n${blocks.join("\n")}\n`;
}
