/**
 * Advice that differs between kvraft's dialect and etcd's. Messages always carry kvraft's, because they also come from other
 * threads, from peers and from notes on the disk. `inEtcdDialect` rewords one where it is shown.
 */
import { addAgainAdvice, replaceNodeAdvice } from "./error.ts";

/** etcd's log lines for which entry scripts wait. */
export const etcdLines = {
  connected: "established TCP streaming connection with remote peer",
  removed: "the member has been permanently removed from the cluster",
};

export const advice = {
  joinAgain: (folder: string): string => `empty "${folder}" and start it with --join`,
  replaceSetBack: (folder: string, nodeId: string): string =>
    `empty ${folder}, start the server with --join HOST:PORT of a member, and run "kvraft member replace ${nodeId}=NEWID"`,
  startEmpty: "start with an empty folder",
  joinEmpty: "empty its data folder and start it with --join",
  joinNew: 'start it with --join and run "kvraft member add"',
  comeBackEmpty: "as a new member: empty the folder",
  emptyCopy: "stop this server and empty the folder",
  emptyAll: "empty the folders of all servers",
  removeGone: 'remove those that are gone with "kvraft member remove"',
  restoreAll: "run kvraft snapshot restore with the same backup for every server",
  serverAt: (place: number | string): string => `the server with "me" ${place}`,
  ownPlace: 'its own "me"',
  sameList: "give all servers the same list",
  otherPlace: (given: number | string, own: number | string): string =>
    `"me" is ${given}; choose another dataDir, or set "me" to ${own}; if the folder is a copy of that server's, empty it`,
  peerSettings: "membership.peerUrls and the address at which it listens",
  otherFolder: "choose another dataDir",
  ownFolder: "give each node its own dataDir",
  authenticatePeers: "set clusterKey or peerTls on all servers",
  encryptPeers: "unencrypted; set peerTls",
  samePeerTls: "give all members the setting peerTls",
  freeSpace: "delete keys, or raise limits.quotaBytes on the servers",
  raiseQuota: "delete keys and compact, or raise limits.quotaBytes",
  lowerQuota: "lower limits.quotaBytes",
  setting: (name: string): string => `(the setting ${name})`,
};

/** Stand for the arguments of a piece of advice. */
const [anyText, anyWord] = ["\u0001", "\u0002"];

function rewordings(wipe: string): readonly (readonly [RegExp, string])[] {
  const addAgain = `${wipe}, ${addAgainAdvice}`;
  const compact =
    'delete keys and run "etcdctl compact" and "etcdctl defrag", or raise --quota-backend-bytes';
  const peerTls = "give all members https peer URLs with --peer-cert-file and --peer-key-file";
  const pairs: readonly (readonly [string, string])[] = [
    [replaceNodeAdvice, `replace this member: ${addAgain}`],
    [advice.joinAgain(anyText), addAgain],
    [advice.replaceSetBack(anyText, anyWord), `replace member $2: ${addAgain}`],
    [advice.startEmpty, addAgain],
    [advice.joinEmpty, addAgain],
    [advice.joinNew, 'run "etcdctl member add"'],
    [advice.comeBackEmpty, `as a new member: ${wipe}`],
    [advice.emptyCopy, `stop this server and ${wipe}`],
    [advice.emptyAll, `for each server ${wipe}`],
    [advice.removeGone, 'remove those that are gone with "etcdctl member remove"'],
    [advice.restoreAll, "run etcdutl snapshot restore with the same snapshot for every server"],
    [advice.serverAt(anyWord), "another server"],
    [advice.ownPlace, "its own --name and --initial-advertise-peer-urls"],
    [advice.sameList, "give all servers the same --initial-cluster"],
    [
      advice.otherPlace(anyWord, anyWord),
      `this server has place $1; give the --name and --initial-cluster of its first start, or ${wipe}`,
    ],
    [advice.peerSettings, "--initial-advertise-peer-urls, --listen-peer-urls and --initial-cluster"],
    [advice.otherFolder, "choose another --data-dir"],
    [advice.ownFolder, "give each member its own --data-dir"],
    [advice.authenticatePeers, `${peerTls}, and --peer-trusted-ca-file`],
    [advice.encryptPeers, `unencrypted; ${peerTls}`],
    [advice.samePeerTls, peerTls],
    [advice.freeSpace, compact],
    [advice.raiseQuota, compact],
    [advice.lowerQuota, "lower --quota-backend-bytes"],
    [advice.setting("etcd.listen"), "(--listen-client-urls or --listen-client-http-urls)"],
    [advice.setting("metrics.listen"), "(--listen-metrics-urls)"],
  ];
  return pairs.map(([own, ofEtcd]) => {
    const escaped = own.replaceAll(/[.()]/g, "\\$&");
    return [
      new RegExp(escaped.replaceAll(anyText, "([^;]{1,500}?)").replaceAll(anyWord, "(\\w+)"), "g"),
      ofEtcd,
    ];
  });
}

/** Returns a function that rewords the advice in a message. In a flat data directory, removing `member` wipes nothing. */
export function inEtcdDialect(isFlat: boolean): (message: string) => string {
  const all = rewordings(isFlat ? "empty its --data-dir" : 'remove the folder "member" from its --data-dir');
  return (message) => all.reduce((text, [own, ofEtcd]) => text.replace(own, ofEtcd), message);
}
