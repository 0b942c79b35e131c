/**
 * The RPC methods. Their numbers are sent over the network, so they never change and are never reused.
 *
 * - 1 to 15 (KVServer): called by clients, and by servers that forward a client's request.
 * - 16 to 47 (Raft): called only by servers.
 * - 48 and above: called by clients, and by servers only where api/calls says so.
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
  approval: 53,
  formCluster: 54,
  scrub: 55,
  revisionBefore: 56,
  activity: 57,
  usage: 58,
  standby: 59,
  feed: 60,
  finalizeUpgrade: 61,
  changeOwnPassword: 62,
  memberStatuses: 63,
  revokeTokens: 64,
  closeAttempts: 65,
  figures: 66,
  clusterStatus: 67,
  requestBackup: 68,
  passwordUses: 69,
} as const;

/** A server may forward a client's request only if its method number is at most this value. */
export const clientMethodMax = 15;

export type Method = (typeof method)[keyof typeof method];

/**
 * Returns the name of a method for log lines. For a method that this version does not know, the name contains its number.
 */
export function methodName(number: number): string {
  const name = Object.entries(method).find(([, each]) => each === number)?.[0];
  if (name === undefined) return `method ${number}`;
  const service = number > clientMethodMax && number < method.watch ? "Raft" : "KVServer";
  return `${service}.${name[0]!.toUpperCase()}${name.slice(1)}`;
}
