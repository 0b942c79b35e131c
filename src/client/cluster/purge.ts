import { adminCalls } from "../../api/admin-calls.ts";
import type { StatusOfMember } from "../../api/calls/cluster.ts";
import { clusterRoleOf } from "../../api/cluster-role.ts";
import { type NodeStatus, nodeStatusOf } from "../../api/status.ts";
import { checkRevision } from "../arguments/given-numbers.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import { abandonable, type CallOptions, timeoutOf } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { KVError } from "../kv-error.ts";
import { purgeableRevision } from "./purge-start.ts";

export interface PurgeOptions extends CallOptions {
  /** Keeps the history from this revision on. Default: the current revision. */
  readonly revision?: number | undefined;
  /** Compacts without waiting for the standbys. One that lacks the discarded history halts, and needs a new seed. */
  readonly skipStandbys?: boolean;
  /** Called several times a second with the addresses of the standbys that must catch up before the purge can begin. */
  readonly onStandbyWait?: (addresses: readonly string[]) => void;
  /** The time limit of the whole call, in ms. Default: it waits until all members have finished. */
  readonly timeoutMs?: number;
  /** Called several times a second. */
  readonly onProgress?: (progress: PurgeReport) => void;
}

export interface PurgeReport {
  /** The oldest revision that can still be read. */
  readonly oldestRevision: number;
  readonly members: readonly PurgedMember[];
  /** The directories and buckets of the automatic backups. Their older backups may still hold the values. */
  readonly backups: readonly string[];
  /** The addresses of this cluster's standbys, or of its source. Each needs its own purge. */
  readonly otherClusters: readonly string[];
  /** The address of the cluster that this one has replaced, if that does not follow it. No deletion reaches that cluster. */
  readonly oldPrimary?: string;
}

export interface PurgedMember {
  readonly nodeId: string;
  readonly address: string;
  /**
   * A member is `behind` until it has applied the command. It then rewrites its `store`, drops its old `log`, and waits for
   * the `readers` of old files. An `unreachable` member continues when it returns.
   */
  readonly step: "unreachable" | "behind" | "store" | "log" | "readers" | "finished";
  /** What holds the member up, if anything does. */
  readonly waitsFor: string | undefined;
  /** The paths of earlier data on the member, such as `set-aside`, which only an operator deletes. */
  readonly oldCopies: readonly string[];
}

const name = "purge the old values";
const askEveryMs = 100;

export async function runPurge(core: ClientCore, options: PurgeOptions): Promise<PurgeReport> {
  checkOptions(name, options, optionsOf.purge);
  const [{ clock }, { signal, onProgress }] = [core.env, options];
  const endMs = clock.monotonicMs() + timeoutOf(options, Number.POSITIVE_INFINITY);
  const limited = (msMax: number) => ({
    timeoutMs: Math.max(1, Math.min(msMax, endMs - clock.monotonicMs())),
    ...(signal !== undefined && { signal }),
  });
  const revision = await purgeableRevision(core, name, checkRevision(options.revision), options, limited);
  const { oldestRevision, index } = await core.send(
    name,
    { type: "purge", revision },
    (payload) => ({ oldestRevision: payload.varint(), index: payload.varint() }),
    limited(options.timeoutMs ?? core.timeoutMs),
  );
  const finished = new Map<string, NodeStatus>();
  let report: PurgeReport = { oldestRevision, members: [], backups: [], otherClusters: [] };
  for (let isFirst = true; ; isFirst = false) {
    try {
      if (!isFirst) await abandonable(core.scope, name, core.scope.sleep(askEveryMs), limited(Infinity), "");
      const answers = await core.calls.ask(
        name,
        adminCalls.memberStatuses,
        undefined,
        limited(core.timeoutMs),
      );
      const nodes = answers.map((answer) => finished.get(answer.nodeId) ?? statusIn(answer));
      for (const node of nodes) if (stepOf(node, index) === "finished") finished.set(node.nodeId!, node);
      report = reportOf(nodes, oldestRevision, index);
    } catch (error) {
      if (!(error instanceof KVError)) throw error;
      // The members continue after any outage, so only the caller's own limits and a refusal end the wait.
      if (error.code !== "Deadline") throw unfinished(error.code, report, error);
      const members = report.members.map((member) =>
        member.step === "finished"
          ? member
          : { ...member, step: "unreachable" as const, waitsFor: undefined },
      );
      if (clock.monotonicMs() + 1 >= endMs) throw unfinished(error.code, report, error);
      report = { ...report, members };
    }
    onProgress?.(report);
    if (report.members.length > 0 && report.members.every(({ step }) => step === "finished")) return report;
  }
}

const stepTexts: Readonly<Record<PurgedMember["step"], string>> = {
  unreachable: "is unreachable, and purges when it returns",
  behind: "has not applied the purge yet",
  store: "is rewriting its store",
  log: "is dropping its old log",
  readers: "is removing the old files",
  finished: "has finished",
};

/** Returns a sentence such as "db1:5000 is rewriting its store". */
export function describePurge({ address, step, waitsFor }: PurgedMember): string {
  return waitsFor === undefined ? `${address} ${stepTexts[step]}` : `${address} waits, because ${waitsFor}`;
}

function statusIn({ nodeId, address, status }: StatusOfMember): NodeStatus {
  return { ...(status === "" ? { address, reachable: false } : nodeStatusOf(address, status)), nodeId };
}

function stepOf({ reachable, purge }: NodeStatus, index: number): PurgedMember["step"] {
  if (!reachable) return "unreachable";
  if (purge === undefined || purge.index < index) return "behind";
  return purge.finishedIndex >= index ? "finished" : (purge.step ?? "store");
}

function reportOf(nodes: readonly NodeStatus[], oldestRevision: number, index: number): PurgeReport {
  const members = nodes.map((node): PurgedMember => {
    const [step, { nodeId, address, purge, problems }] = [stepOf(node, index), node];
    const waitsFor = step === "finished" ? undefined : step === "behind" ? problems?.[0] : purge?.waitsFor;
    return { nodeId: nodeId!, address, step, waitsFor, oldCopies: purge?.oldCopies ?? [] };
  });
  const { role, other, standbys = [] } = clusterRoleOf(nodes) ?? {};
  const source = role === "following" && other !== undefined ? [other] : [];
  return {
    oldestRevision,
    members,
    backups: [...new Set(nodes.flatMap(({ backup }) => backup?.to ?? []))],
    otherClusters: [...new Set([...standbys, ...source].map(({ address }) => address))],
    ...(role === "primary" && other !== undefined && { oldPrimary: other.address }),
  };
}

function unfinished(code: string, { members }: PurgeReport, cause: KVError): KVError {
  const left = members.filter(({ step }) => step !== "finished").map(describePurge);
  const isOwnLimit = ["Deadline", "Aborted", "Closed"].includes(code) && left.length > 0;
  return new KVError(
    "unknown",
    code,
    `The purge has begun, but not all members have finished: ${isOwnLimit ? left.join("; ") : cause.message}. The ` +
      "members continue by themselves; purge again to wait for them",
  );
}
