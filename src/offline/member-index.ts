/** A member is known by its address, so its index in the setting `servers` may change when that list is edited. */
import { formatAddress, placeOfText } from "../address/address.ts";
import { defaultDataDir, type ServerConfig } from "../config/config.ts";
import type { Env } from "../env/env.ts";
import { KvraftError } from "../lib/error.ts";
import { type DirectoryIdentity, readIdentity, writeIdentity } from "../replica/datadir/identity.ts";
import { ignoringDiskErrors } from "../replica/datadir/scratch.ts";
import { openDirectory } from "./open.ts";

/**
 * Stores the new index of a founder that the configuration lists at its address, because releases before 0.13.0 go by the
 * index alone. A founder that `isForced` to go on alone may also have a new address. Throws a KvraftError (IDENTITY) if the
 * directory is another member's. Leaves all other faults of a directory to the start.
 */
export async function followMemberIndex(env: Env, config: ServerConfig, isForced: boolean): Promise<void> {
  const { dataDir, me, servers } = config;
  if (config.etcd?.nativeClients) return;
  const found = identityIn(env, dataDir);
  if (found?.state !== "formed" || found.place === me || found.origin?.founders !== undefined) return;
  using _locked = openDirectory(env.disk, dataDir, "use");
  const own = formatAddress(servers[me]!);
  const known = isForced ? own : ((await addressIn(env, dataDir, found)) ?? foundingAddressOf(found));
  if (placeOfText(known) === placeOfText(own))
    return writeIdentity(env.disk, dataDir, { ...found, place: me });
  throw new KvraftError("IDENTITY", {
    action: `use "${dataDir}"`,
    problem: `it belongs to the member at ${known}, and the configuration names this server ${own}`,
    advice:
      `if this is another server, give it its own dataDir; if that member has moved here, list it at index ${found.place} ` +
      `of servers, with "me: ${found.place}", or list it at ${known} for one start`,
  });
}

/** Throws a KvraftError (IDENTITY) if the member's data is in the default directory of its earlier index. */
export async function refuseSibling(env: Env, { dataDir, me, servers, etcd }: ServerConfig): Promise<void> {
  if (etcd?.nativeClients || dataDir !== defaultDataDir(me)) return;
  // This may be the identity of a removed member, which had this index.
  const found = identityIn(env, dataDir);
  const [own, parent] = [formatAddress(servers[me]!), dataDir.slice(0, dataDir.lastIndexOf("/"))];
  const isOwn = (address = ""): boolean => placeOfText(address) === placeOfText(own);
  // These two tests keep an ordinary start from reading any store.
  if (found === undefined ? env.disk.exists(`${dataDir}/identity`) : isOwn(foundingAddressOf(found))) return;
  if (found !== undefined && found.state !== "formed" && servers.length > 1) return;
  const listed = new Set(servers.map((server) => placeOfText(formatAddress(server))));
  for (const name of env.disk.listFolders(parent)) {
    const [sibling, number] = [`${parent}/${name}`, Number(/^server(\d+)$/.exec(name)?.[1])];
    const identity = number > 0 && sibling !== dataDir ? identityIn(env, sibling) : undefined;
    if (identity?.state !== "formed" && identity?.state !== "joined") continue;
    // The servers of one machine share the parent, and this directory is that of another one.
    const founded = foundingAddressOf(identity);
    if (!isOwn(founded) && listed.has(placeOfText(founded))) continue;
    if (!isOwn((await addressIn(env, sibling, identity)) ?? founded)) continue;
    const known = found && (await addressIn(env, dataDir, found));
    // Two members may swap their addresses.
    if (isOwn(known) || (known !== undefined && number <= servers.length)) return;
    throw new KvraftError("IDENTITY", {
      action: `use "${dataDir}"`,
      problem:
        `it is ${found === undefined ? "new" : "another node's"}, and "${sibling}" holds the member at ${own}; the ` +
        'default directory changes with "me"',
      advice: `to go on with that data, set "dataDir: ${sibling}"; to begin without it, move "${sibling}" aside`,
    });
  }
}

function identityIn({ disk }: Env, directory: string): DirectoryIdentity | undefined {
  return ignoringDiskErrors(() => readIdentity(disk, directory));
}

function foundingAddressOf({ members, nodeId }: DirectoryIdentity): string {
  return members.list.find((member) => member.nodeId === nodeId)?.address ?? "";
}

/** Returns the node's address in the newest list of members that its directory has. It writes nothing, and takes no lock. */
async function addressIn(
  env: Env,
  directory: string,
  { nodeId }: DirectoryIdentity,
): Promise<string | undefined> {
  const { StoppedNode } = await import("./stopped-node.ts");
  try {
    const node = StoppedNode.openLocked({ env, directory, withUncommitted: true, report: () => {} });
    try {
      return node.readMembers().list.find((member) => member.nodeId === nodeId)?.address;
    } finally {
      node.close();
    }
  } catch (error) {
    if (error instanceof KvraftError) return undefined;
    throw error;
  }
}
