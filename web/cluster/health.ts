import type { StandbyStatus } from "../../src/lib/standby-status.ts";
import { duration } from "../quantities.ts";

/** The fields of /v1/status that the console shows. */
export interface Status {
  readonly self: string;
  readonly nodes: readonly Node[];
}

export interface Node {
  readonly address: string;
  readonly reachable: boolean;
  readonly error?: string;
  readonly name?: string;
  readonly nodeId?: string;
  readonly clusterId?: string;
  readonly role?: string;
  readonly leader?: string;
  readonly term?: number;
  readonly applied?: number;
  readonly revision?: number;
  readonly level?: number;
  readonly logBytes?: number;
  readonly wallTimeMs?: number;
  readonly watches?: number;
  readonly leases?: number;
  readonly problems?: readonly string[];
  readonly findings?: readonly string[];
  readonly syncMs?: number;
  readonly roundTripMs?: number;
  readonly loopDelayMs?: number;
  readonly behind?: string;
  readonly backup?: {
    everyMs: number;
    ageMs: number;
    last?: string;
    problem?: string;
    continuousMs?: number;
    lagMs?: number;
    savedRevision?: number;
    saver?: string;
    rotationProblem?: string;
    gap?: string;
    gapAgeMs?: number;
    fork?: string;
    forkAgeMs?: number;
    testEveryMs?: number;
    testAgeMs?: number;
    testDurationMs?: number;
    testFailure?: string;
    testSkipped?: string;
  };
  readonly standby?: StandbyStatus;
  readonly reserved?: readonly { nodeId: string; address: string; role: string }[];
  readonly followers?: readonly { address?: string; role?: string; state?: string; lag?: number }[];
}

interface Health {
  readonly tone: "good" | "warn" | "bad" | "plain";
  readonly text: string;
}

/** Under full load a healthy follower lacks fewer log entries than this. */
const lagEntriesMax = 10_000;

/** Two nodes can claim to lead for a moment. The one with the higher term is right. */
export function leaderOf({ nodes }: Status): Node | undefined {
  return nodes.filter(({ role }) => role === "leader").sort((a, b) => b.term! - a.term!)[0];
}

/** Returns what the leader knows about another member. */
export function progressOf(status: Status, node: Node) {
  return leaderOf(status)?.followers?.find(({ address }) => address === node.address);
}

export function nodeHealthOf(status: Status, node: Node): Health {
  if (!node.reachable) return { tone: "bad", text: "Unreachable" };
  if (node.problems?.length) return { tone: "warn", text: "Has problems" };
  if (!node.leader) return { tone: "warn", text: "Knows no leader" };
  const { state, lag = 0 } = progressOf(status, node) ?? {};
  return node.behind || state === "snapshot" || lag > lagEntriesMax
    ? { tone: "warn", text: "Catching up" }
    : { tone: "good", text: "Healthy" };
}

/** Returns the state of the automatic backups, by the member that knows the newest. Undefined if none has the setting. */
export function backupHealthOf({ nodes }: Status): Health | undefined {
  const all = nodes.flatMap(({ backup }) => backup ?? []);
  if (all.length === 0) return undefined;
  const [known] = all.filter(({ last }) => last !== undefined).sort((a, b) => a.ageMs - b.ageMs);
  if (known === undefined) return { tone: "warn", text: "None yet" };
  const age = `${duration(known.ageMs)} ago`;
  return known.ageMs > 2 * known.everyMs
    ? { tone: "warn", text: `${age}, overdue` }
    : { tone: "good", text: age };
}

/** Returns the lowest lag of the continuous backup that a member knows. Undefined if none has the setting. */
export function backupLagOf({ nodes }: Status): Health | undefined {
  const all = nodes.flatMap(({ backup }) => (backup?.continuousMs === undefined ? [] : backup));
  if (all.length === 0) return undefined;
  const [known] = all.filter((each) => each.savedRevision !== undefined).sort((a, b) => a.lagMs! - b.lagMs!);
  if (known === undefined) return { tone: "warn", text: "Nothing saved yet" };
  const text = duration(known.lagMs!);
  return known.lagMs! > 3 * known.continuousMs!
    ? { tone: "warn", text: `${text}, overdue` }
    : { tone: "good", text };
}

/** Returns what all members know of the backups. The saver's copy is the most recent. */
function sharedBackupOf({ nodes }: Status): Node["backup"] {
  const all = nodes.flatMap(({ backup }) => backup ?? []);
  return all.find(({ saver }) => saver !== undefined) ?? all[0];
}

/** Undefined if there is no restore test. */
export function restoreTestOf(status: Status): Health | undefined {
  const {
    testEveryMs,
    testAgeMs,
    testDurationMs = 0,
    testFailure,
    testSkipped,
  } = sharedBackupOf(status) ?? {};
  if (testEveryMs === undefined) return undefined;
  const passed =
    testAgeMs === undefined
      ? ""
      : `${duration(testAgeMs)} ago in ${duration(Math.max(1000, testDurationMs))}`;
  const earlier = passed && `, last passed ${passed}`;
  if (testFailure !== undefined) return { tone: "bad", text: `Failed${earlier}` };
  if (testSkipped !== undefined) return { tone: "warn", text: `Skipped${earlier}` };
  return passed === "" ? { tone: "plain", text: "None yet" } : { tone: "good", text: `Passed ${passed}` };
}

/** Returns a sentence for each thing that has gone wrong with the stored backups. */
export function backupIncidentsOf(status: Status): string[] {
  const {
    gap,
    gapAgeMs = Infinity,
    fork,
    forkAgeMs = 0,
    testFailure,
    testSkipped,
  } = sharedBackupOf(status) ?? {};
  return [
    fork && `The backups forked ${duration(forkAgeMs)} ago: ${fork}. A restore will ask which side is meant.`,
    gapAgeMs < 24 * 3_600_000 && `The backups got a gap ${duration(gapAgeMs)} ago: ${gap}.`,
    testFailure && `The restore test failed: ${testFailure}.`,
    testSkipped && `The restore test was skipped: ${testSkipped}.`,
  ].filter((text) => typeof text === "string");
}

export function healthOf(status: Status | undefined, error: Error | undefined): Health {
  if (error) return { tone: "bad", text: "No status" };
  if (status === undefined) return { tone: "plain", text: "Connecting" };
  if (leaderOf(status) === undefined) return { tone: "bad", text: "No leader" };
  const healthy = status.nodes.filter((node) => nodeHealthOf(status, node).tone === "good").length;
  return {
    tone: healthy === status.nodes.length ? "good" : "warn",
    text: `${healthy} of ${status.nodes.length} healthy`,
  };
}
