/**
 * The RPC methods. Their numbers are sent over the network, so they never change and are never reused.
 *
 * - 1 to 15 (KVServer): called by clients, and by servers that forward a client's request.
 * - 16 to 47 (Raft): called only by servers.
 * - 48 and above: called by clients, and never forwarded, except for Standby.
 */
export const method = {
  get: 1,
  put: 2,
  delete: 3,
  isLeader: 4,
  status: 5,
  members: 6,
  changeMembers: 7,
  transferLeader: 8,
  openSnapshot: 9,
  readSnapshot: 10,
  join: 11,
  servers: 12,
  propose: 13,
  readIndex: 14,
  range: 15,
  requestVote: 16,
  requestVoteReply: 17,
  appendEntries: 18,
  appendEntriesReply: 19,
  heartbeat: 20,
  heartbeatReply: 21,
  installSnapshot: 22,
  timeoutNow: 23,
  stateHash: 24,
  boots: 25,
  logFull: 26,
  form: 32,
  challenge: 33,
  proof: 34,
  watch: 48,
  watchNotice: 49,
  login: 50,
  hashPassword: 51,
  users: 52,
  permit: 53,
  formCluster: 54,
  scrub: 55,
  revisionBefore: 56,
  activity: 57,
  usage: 58,
  standby: 59,
  feed: 60,
} as const;

/** A server may forward a client's request only if its method number is at most this value. */
export const clientMethodMax = 15;

export type Method = (typeof method)[keyof typeof method];

const names: { readonly [number: number]: string | undefined } = {
  [method.get]: "KVServer.Get",
  [method.put]: "KVServer.Put",
  [method.delete]: "KVServer.Delete",
  [method.isLeader]: "KVServer.IsLeader",
  [method.status]: "KVServer.Status",
  [method.members]: "KVServer.Members",
  [method.changeMembers]: "KVServer.ChangeMembers",
  [method.transferLeader]: "KVServer.TransferLeader",
  [method.openSnapshot]: "KVServer.OpenSnapshot",
  [method.readSnapshot]: "KVServer.ReadSnapshot",
  [method.join]: "KVServer.Join",
  [method.servers]: "KVServer.Servers",
  [method.propose]: "KVServer.Propose",
  [method.readIndex]: "KVServer.ReadIndex",
  [method.range]: "KVServer.Range",
  [method.requestVote]: "Raft.RequestVote",
  [method.requestVoteReply]: "Raft.RequestVoteReply",
  [method.appendEntries]: "Raft.AppendEntries",
  [method.appendEntriesReply]: "Raft.AppendEntriesReply",
  [method.heartbeat]: "Raft.Heartbeat",
  [method.heartbeatReply]: "Raft.HeartbeatReply",
  [method.installSnapshot]: "Raft.InstallSnapshot",
  [method.timeoutNow]: "Raft.TimeoutNow",
  [method.stateHash]: "Raft.StateHash",
  [method.boots]: "Raft.Boots",
  [method.logFull]: "Raft.LogFull",
  [method.form]: "Raft.Form",
  [method.challenge]: "Raft.Challenge",
  [method.proof]: "Raft.Proof",
  [method.watch]: "KVServer.Watch",
  [method.watchNotice]: "KVServer.WatchNotice",
  [method.login]: "KVServer.Login",
  [method.hashPassword]: "KVServer.HashPassword",
  [method.users]: "KVServer.Users",
  [method.permit]: "KVServer.Permit",
  [method.formCluster]: "KVServer.FormCluster",
  [method.scrub]: "KVServer.Scrub",
  [method.revisionBefore]: "KVServer.RevisionBefore",
  [method.activity]: "KVServer.Activity",
  [method.usage]: "KVServer.Usage",
  [method.standby]: "KVServer.Standby",
  [method.feed]: "KVServer.Feed",
};

/**
 * Returns the name of a method for log lines. For a method that this version does not know, the name contains its number.
 */
export function methodName(number: number): string {
  return names[number] ?? `method ${number}`;
}
