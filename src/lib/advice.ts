/** Advice that names a flag, a setting or a command. It is a value with one wording for each dialect. */

/** `etcdFlat` is etcd's dialect on a flat data directory, where removing `member` wipes nothing. */
export type Dialect = "kvraft" | "etcd" | "etcdFlat";

export type Advice = Readonly<Record<Dialect, string>>;

export function worded(piece: string | Advice, dialect: Dialect = "kvraft"): string {
  return typeof piece === "string" ? piece : piece[dialect];
}

/** Makes one piece of advice out of texts and other pieces. */
export function joined(...parts: readonly (string | Advice)[]): Advice {
  const text = (dialect: Dialect): string => parts.map((part) => worded(part, dialect)).join("");
  return { kvraft: text("kvraft"), etcd: text("etcd"), etcdFlat: text("etcdFlat") };
}

function either(kvraft: string, ...ofEtcd: readonly (string | Advice)[]): Advice {
  return { ...joined(...ofEtcd), kvraft };
}

/** etcd's log lines for which entry scripts wait. */
export const etcdLines = {
  connected: "established TCP streaming connection with remote peer",
  removed: "the member has been permanently removed from the cluster",
};

/** How a server without the flag --join becomes a new member. */
export const addAgain =
  'run "etcdctl member remove" and "etcdctl member add", and start it with --initial-cluster-state=existing';

/** The advice to wipe another server's data directory, whose layout this server does not know. */
const wipeOther = "empty its --data-dir";
const wipe = { ...joined(wipeOther), etcd: 'remove the directory "member" from its --data-dir' };
const compact = 'delete keys and run "etcdctl compact" and "etcdctl defrag", or raise --quota-backend-bytes';
const peerTls = "give all members https peer URLs with --peer-cert-file and --peer-key-file";

export const advice = {
  /** Never advise a copy of the directory: it lacks votes and entries that the node has confirmed to other members. */
  replaceNode: either(
    "replace this node: move its data directory aside, start the server with --join, then run kvraft member replace",
    "replace this member: ",
    wipe,
    `, ${addAgain}`,
  ),
  joinAgain: (directory: string): Advice =>
    either(`empty "${directory}" and start it with --join`, wipe, `, ${addAgain}`),
  /**
   * The advice for a member whose data directory was reverted. `directory` is undefined if that member is another server.
   */
  replaceSetBack: (nodeId: string, directory: string | undefined): Advice =>
    either(
      `empty ${directory === undefined ? "the directory that was refused, on its own machine" : `"${directory}"`}, ` +
        "start the " +
        `server with --join HOST:PORT of a member, and run "kvraft member replace ${nodeId}=NEWID"`,
      `replace member ${nodeId}: `,
      directory === undefined ? wipeOther : wipe,
      `, ${addAgain}`,
    ),
  startEmpty: either("start with an empty folder", `${wipeOther}, ${addAgain}`),
  joinEmpty: either("empty its data directory and start it with --join", `${wipeOther}, ${addAgain}`),
  joinNew: either('start it with --join and run "kvraft member add"', 'run "etcdctl member add"'),
  comeBackEmpty: either("as a new member: empty the directory", "as a new member: ", wipe),
  emptyCopy: either("stop this server and empty the directory", `stop this server and ${wipeOther}`),
  emptyAll: either("empty the directories of all servers", `for each server ${wipeOther}`),
  removeGone: either(
    'remove those that are gone with "kvraft member remove"',
    'remove those that are gone with "etcdctl member remove"',
  ),
  restoreAll: either(
    "stop the servers, move their data directories aside, and run kvraft snapshot restore with the same backup for each",
    "stop the members, move their data directories aside, and run etcdutl snapshot restore with the same snapshot for each",
  ),
  serverAt: (place: number): Advice => either(`the server with "me" ${place}`, "another server"),
  ownPlace: either('its own "me"', "its own --name and --initial-advertise-peer-urls"),
  sameList: either("give all servers the same list", "give all servers the same --initial-cluster"),
  otherPlace: (given: number, own: number): Advice =>
    either(
      `"me" is ${given}; choose another dataDir, or set "me" to ${own}; if the directory is a copy of that ` +
        "server's, empty it",
      `this server has place ${given}; give the --name and --initial-cluster of its first start, or `,
      wipe,
    ),
  peerSettings: either(
    "membership.peerUrls and the address at which it listens",
    "--initial-advertise-peer-urls, --listen-peer-urls and --initial-cluster",
  ),
  otherDirectory: either("choose another dataDir", "choose another --data-dir"),
  ownDirectory: either("give each node its own dataDir", "give each member its own --data-dir"),
  authenticatePeers: either(
    "set clusterKey or peerTls on all servers",
    `${peerTls}, and --peer-trusted-ca-file`,
  ),
  encryptPeers: either("set peerTls", peerTls),
  samePeerTls: either("give all members the setting peerTls", peerTls),
  freeSpace: either("delete keys, or raise limits.quotaBytes on the servers", compact),
  freeDisk: either(
    'delete keys and run "kvraft compact", or free space on that disk, or enlarge it',
    'delete keys and run "etcdctl compact", or free space on that disk, or enlarge it',
  ),
  raiseQuota: either("delete keys and compact, or raise limits.quotaBytes", compact),
  lowerQuota: either("lower limits.quotaBytes", "lower --quota-backend-bytes"),
  etcdListen: either("the setting etcd.listen", "--listen-client-urls or --listen-client-http-urls"),
  metricsListen: either("the setting metrics.listen", "--listen-metrics-urls"),
};
