import { type CommandTypeWith, commandFacts } from "../command-facts.ts";
import type { Rank } from "./rank.ts";

/** The rank that each of these calls needs, whatever its arguments are. */
const callRanks = {
  login: "anybody",
  "is-leader": "anybody",
  "users-status": "anybody",
  // A joining server needs no login. It authenticates with the cluster key or with its certificate instead.
  join: "anybody",
  index: "user",
  "large-request": "user",
  status: "user",
  "revision-before": "user",
  usage: "user",
  members: "user",
  "change-own-password": "user",
  "list-users": "admin",
  "hash-password": "admin",
  "revoke-tokens": "admin",
  "change-members": "admin",
  "transfer-leader": "admin",
  scrub: "admin",
  "finalize-upgrade": "admin",
  activity: "admin",
  snapshot: "admin",
  "request-backup": "admin",
  standby: "admin",
} as const;

type PlainCommandType = CommandTypeWith<{ rank: Rank }>;

/** The requests whose permission does not depend on their content. */
export type PlainRequestType = keyof typeof callRanks | PlainCommandType;

export function rankOf(type: PlainRequestType): Rank | "anybody" {
  return isCall(type) ? callRanks[type] : (commandFacts[type].rank as Rank);
}

function isCall(type: PlainRequestType): type is keyof typeof callRanks {
  return type in callRanks;
}
