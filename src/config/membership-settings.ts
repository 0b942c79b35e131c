import { isClientUrl, isSocketUrl, memberUrlsMax, parsePeerUrl } from "../lib/member-url.ts";
import { readBoolean, readDuration, readWhole, readWord } from "./scalars.ts";
import type { Mapping } from "./yaml-mapping.ts";

/** How a server takes part in changes of the members that etcd's tools make. */
export interface MembershipSettings {
  /**
   * The peer URLs that the member list shows for this server. If set, it dials other servers only at their peer addresses.
   */
  readonly peerUrls?: readonly string[] | undefined;
  /** What the list of members shows instead of `etcd.advertise`. */
  readonly clientUrls?: readonly string[] | undefined;
  /** With `existing`, an empty folder forms no cluster, but claims the member that was reserved for it. */
  readonly state?: "new" | "existing" | undefined;
  /** With `majority`, empty folders form their cluster also if some listed servers are absent. */
  readonly formation?: "all" | "majority" | undefined;
  /** Tells a new cluster from an earlier one at the same addresses. An absent token matches any. */
  readonly token?: string | undefined;
  /** Whether this server, as the leader, lets only servers with a reservation or a predecessor join. */
  readonly reservedOnly?: boolean | undefined;
  /** MemberAdd and MemberRemove count only the voters that have been connected for so long. */
  readonly healthyForMs?: number | undefined;
  /** MemberAdd adds no learner beyond this number. */
  readonly learnersMax?: number | undefined;
  /** With `wait`, a removed server keeps running, and joins as a new member when its address is reserved again. */
  readonly whenRemoved?: "stop" | "wait" | undefined;
}

/** Reads the section `membership`. The result is empty if all its settings have their defaults. */
export function readMembership(file: Mapping): { membership?: MembershipSettings } {
  const from = file.mapping("membership");
  from.allowOnly([
    "peerUrls",
    "clientUrls",
    "state",
    "formation",
    "token",
    "reservedOnly",
    "healthyFor",
    "learnersMax",
    "whenRemoved",
  ]);
  const peerUrls = readUrls(from, "peerUrls", (url) => parsePeerUrl(url) !== undefined || isSocketUrl(url));
  const clientUrls = readUrls(from, "clientUrls", isClientUrl);
  const state = readWord<"new" | "existing">(from, "state", ["new", "existing"], "new");
  const formation = readWord<"all" | "majority">(from, "formation", ["all", "majority"], "all");
  const token = readToken(from);
  const reservedOnly = readBoolean(from, "reservedOnly", false);
  const healthyForMs = readDuration(from, "healthyFor", { min: 0, max: 3_600_000 }, 0);
  const learnersMax = readWhole(from, "learnersMax", { min: 0, max: anyLearners }, anyLearners);
  const whenRemoved = readWord<"stop" | "wait">(from, "whenRemoved", ["stop", "wait"], "stop");
  const membership = {
    ...(peerUrls && { peerUrls }),
    ...(clientUrls && { clientUrls }),
    ...(state === "existing" && { state }),
    ...(formation === "majority" && { formation }),
    ...(token && { token }),
    ...(reservedOnly && { reservedOnly }),
    ...(healthyForMs !== 0 && { healthyForMs }),
    ...(learnersMax !== anyLearners && { learnersMax }),
    ...(whenRemoved === "wait" && { whenRemoved }),
  };
  return Object.keys(membership).length === 0 ? {} : { membership };
}

/** The value of `learnersMax` that means no limit: more learners than a cluster can have. */
const anyLearners = 1000;

const tokenLengthMax = 4096;

function readToken(from: Mapping): string | undefined {
  const given = from.get("token");
  if (given === undefined) return undefined;
  const { scalar, line, key, shown } = given;
  if (typeof scalar === "string" ? scalar.length <= tokenLengthMax : Number.isSafeInteger(scalar))
    return String(scalar);
  from.problems.add(line, key, shown, `a text of at most ${tokenLengthMax} characters, in quotes`);
  return undefined;
}

function readUrls(from: Mapping, key: string, isUrl: (text: string) => boolean): string[] | undefined {
  const given = from.get(key);
  if (given === undefined) return undefined;
  const wanted = `at most ${memberUrlsMax} URLs with a port and without a path, such as https://db1:2380`;
  const { scalar } = given;
  const items =
    typeof scalar === "string" && !scalar.startsWith("[")
      ? scalar.split(",")
      : from.list(key, wanted)?.map((item) => String(item.scalar));
  const urls = items?.map((url) => url.trim()) ?? [];
  if (urls.length > memberUrlsMax || !urls.every(isUrl))
    from.problems.add(given.line, given.key, JSON.stringify(urls.join(",")), wanted);
  return urls.length === 0 ? undefined : urls;
}
