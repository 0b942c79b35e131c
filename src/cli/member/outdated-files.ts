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
  const lacksHistory = ({ history }: { history?: string | undefined }): boolean =>
    leading.history !== undefined && history !== leading.history;
  const linesOf = (file: (typeof files)[number]): string =>
    [
      ...(areCurrent || file.servers === wanted ? [] : configLinesOf(members, file.address, file)),
      // Only the setting of the member that leads counts, so the history would shrink at the next election.
      ...(lacksHistory(file) ? [`history: ${leading.history}`] : []),
    ]
      .map((line) => `    ${line}\n`)
      .join("");
  // Nothing is known about the file of a member that does not answer.
  const keep = leading.isMeByHostName ? "keep me: hostname if it has that, and " : "";
  const titleOf = ({ address, dataDir }: (typeof files)[number]): string =>
    dataDir === undefined ? `${address} (${keep}also set dataDir to its present directory)` : address;
  const blocks = [...Map.groupBy(files, linesOf)]
    .filter(([lines]) => lines !== "")
    .map(([lines, sharing]) => `  ${sharing.map(titleOf).join(", ")}:\n${lines}`);
  if (blocks.length === 0) return "";
  const what = "Write these lines into the servers' configurations, unless they are there already";
  const why = "Without them, a restore or a lost disk can split the cluster";
  const reload = files.some(lacksHistory)
    ? `, but history needs a reload, as by "systemctl reload kvraft"`
    : "";
  return `kvraft: ${what}. ${why}. No server needs a restart${reload}.\n${blocks.join("")}`;
}
