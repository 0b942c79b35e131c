/** The lines of a configuration that list a cluster's members. A server needs them after the loss of its data directory. */
import { parseAddress, placeOfText } from "../address/address.ts";

export interface ListedMember {
  readonly address: string;
  readonly peerAddress?: string | undefined;
  readonly name?: string | undefined;
}

/** Returns the lines `servers`, `me` and `dataDir` for the member at `own`. The default directory would change with `me`. */
export function configLinesOf(members: readonly ListedMember[], own: string, dataDir?: string): string[] {
  // A learner has the address of the voter that it replaces.
  const listed = new Map(members.map((member) => [placeOfText(member.address), entryOf(member)]));
  return [
    `servers: [${[...listed.values()].join(", ")}]`,
    `me: ${[...listed.keys()].indexOf(placeOfText(own))}`,
    ...(dataDir === undefined ? [] : [`dataDir: ${scalarOf(dataDir)}`]),
  ];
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
