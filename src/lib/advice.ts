/** Advice that names a flag, a setting or a command. It is a value with one wording for each dialect. */
import { shellWord } from "./text.ts";

/** `etcdFlat` is etcd's dialect on a flat data directory, where `member` holds no data. */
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

/**
 * No advice empties or deletes a data directory, because a program cannot know that another copy exists. This one is for
 * another server, whose layout this server does not know.
 */
const moveOther = "move the contents of its --data-dir aside";
const moveAside = { ...joined(moveOther), etcd: 'move the directory "member" out of its --data-dir' };
const compact = 'delete keys and run "etcdctl compact" and "etcdctl defrag", or raise --quota-backend-bytes';
const peerTls = "give all members https peer URLs with --peer-cert-file and --peer-key-file";

/** SQLite reports a file system without locks (ENOLCK) as a busy lock, so each error about a busy lock ends with this. */
export const mayLackLocks =
  "If nothing else uses it, its file system may lack locks, as NFS does without its lock daemon: enable locks, " +
  "or use a local disk";

/** For a server that has formed an empty cluster, while the cluster of `member` misses it. `kvraft etcd` never yields. */
export function returnToCluster(member: string): string {
  return (
    "If the empty server has lost its data directory, stop it, move the new directory aside, " +
    `start it with --join ${shellWord(member)}, ` +
    'and run "kvraft member replace OLD=NEW" with the two ids that "kvraft member list" shows at its address. If it is ' +
    "meant to be a new database, remove it from that cluster, or stop that cluster"
  );
}

export const advice = {
  /** Never advise a copy of the directory: it lacks votes and entries that the node has confirmed to other members. */
  replaceNode: either(
    "if the cluster has other members, replace this node: move its data directory aside, start the server with --join, " +
      "then run kvraft member replace; if it has none, move the directory aside and run kvraft snapshot restore " +
      "with a backup",
    "if the cluster has other members, replace this member: ",
    moveAside,
    `, ${addAgain}; if it has none, keep the directory, and restore a snapshot into another one`,
  ),
  joinAgain: (directory: string): Advice =>
    either(`move "${directory}" aside and start it with --join`, moveAside, `, ${addAgain}`),
  /**
   * The advice for a member whose data directory was reverted. `directory` is undefined if that member is another server.
   */
  replaceSetBack: (nodeId: string, directory: string | undefined): Advice =>
    either(
      `move ${directory === undefined ? "the directory that was refused" : `"${directory}"`} aside, start the ` +
        `server with --join HOST:PORT of a member, and run "kvraft member replace ${nodeId}=NEWID"`,
      `replace member ${nodeId}: `,
      directory === undefined ? moveOther : moveAside,
      `, ${addAgain}`,
    ),
  startEmpty: either("start with an empty data directory", `${moveOther}, ${addAgain}`),
  joinAnew: either("move its data directory aside and start it with --join", `${moveOther}, ${addAgain}`),
  joinNew: either('start it with --join and run "kvraft member add"', 'run "etcdctl member add"'),
  /** A member that has moved can lose its data before the leader has stored its new address. */
  joinInPlaceOf: (nodeId: string): Advice =>
    either(`start it with --join and run "kvraft member replace ${nodeId}=NEW"`, addAgain),
  comeBack: either("as a new member: move the directory aside", "as a new member: ", moveAside),
  moveCopy: either("stop this server and move the directory aside", `stop this server and ${moveOther}`),
  moveAll: either("move the data directories of all servers aside", `for each server ${moveOther}`),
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
        "server's, move it aside",
      `this server has index ${given}; give the --name and --initial-cluster of its first start, or `,
      moveAside,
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

/** How a client gets into a secure cluster. */
export const urlAdvice =
  'get a URL for KVRAFT_URL by running "kvraft user add NAME --prefix PREFIX --url" on a server, or give a command the ' +
  "configuration of a server with -c";
