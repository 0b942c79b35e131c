/** The lines of a configuration that list a cluster's members. A server needs them after the loss of its data directory. */
import { parseAddress, placeOfText } from "../address/address.ts";

export interface ListedMember {
  readonly address: string;
  readonly peerAddress?: string | undefined;
  readonly name?: string | undefined;
}

interface ListingFile {
  readonly dataDir?: string | undefined;
  readonly isMeByHostName?: boolean | undefined;
}

/**
 * Returns the lines `servers`, `me` and `dataDir` for the member at `own`. The default directory would change with `me`.
 * A file that the machines share gets no line that would be right for only one of them, unless it has that default.
 */
export function configLinesOf(
  members: readonly ListedMember[],
  own: string,
  { dataDir, isMeByHostName }: ListingFile,
): string[] {
  const needsDirectory = dataDir !== undefined && (!isMeByHostName || /^data\/server\d+$/.test(dataDir));
  const entries = new Map(members.map((member) => [placeOfText(member.address), entryOf(member)]));
  const order = listOrderOf(members);
  return [
    `servers: [${order.map((address) => entries.get(address)).join(", ")}]`,
    ...(isMeByHostName ? [] : [`me: ${order.indexOf(placeOfText(own))}`]),
    ...(needsDirectory ? [`dataDir: ${scalarOf(dataDir)}`] : []),
  ];
}

/**
 * Returns each address once, because a learner has that of the voter that it replaces. The addresses are sorted, so that
 * files that are written at different times agree: a restore needs the same order in all.
 */
export function listOrderOf(members: readonly ListedMember[]): string[] {
  return [...new Set(members.map(({ address }) => placeOfText(address)))].sort();
}

function entryOf({ address, peerAddress, name }: ListedMember): string {
  const [server, peer] = [parseAddress(address), parseAddress(peerAddress ?? "")];
  if (server === undefined || (peer === undefined && name === undefined)) return scalarOf(address);
  const fields = [
    `ip: ${scalarOf(server.host)}`,
    `port: ${server.port}`,
    ...(peer === undefined ? [] : [`peerPort: ${peer.port}`]),
    ...(name === undefined ? [] : [`name: ${JSON.stringify(name)}`]),
  ];
  return `{${fields.join(", ")}}`;
}

/** Quotes the text, unless it is a path or an address that YAML cannot take for anything else. */
function scalarOf(text: string): string {
  return /^[\w.-]*\/[\w./-]*$|^([\w-]+\.[\w.-]+|[a-z][\w.-]*):\d+$/i.test(text) ? text : JSON.stringify(text);
}
