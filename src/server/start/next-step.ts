/** What a server does with its data directory. These functions only decide: `NodeLifecycle` takes the steps. */
import { type Address, placeOf } from "../../address/address.ts";
import type { Rejoin } from "../../api/calls/members.ts";
import type { ServerConfig } from "../../config/config.ts";
import { membershipSettingsOf } from "../../config/defaults.ts";
import { isCorruption, isLoss } from "../../lib/corrupt-file.ts";
import { isNoSpace, KvraftError, LostDirectory, NodeRemoved } from "../../lib/error.ts";
import type { RejoinMark } from "../../offline/set-aside.ts";
import type { DirectoryIdentity, Identity } from "../../replica/datadir/identity.ts";
import { noId } from "../../rpc/hello.ts";

export interface StartSettings {
  readonly config: ServerConfig;
  /** The address of `--join`. */
  readonly join: Address | undefined;
  /** The other servers that may know the cluster. */
  readonly others: readonly Address[];
}

/** What a start has found in the data directory. */
export type Contents =
  | { readonly identity: Identity; readonly mark: RejoinMark | undefined }
  /** The directory cannot be opened. `old` is its identity, if that can be read. */
  | { readonly loss: KvraftError; readonly old: DirectoryIdentity | undefined };

export interface JoinStep {
  readonly kind: "join";
  readonly via: readonly Address[];
  /** Undefined if the server joins whichever cluster answers. */
  readonly clusterId: string | undefined;
  readonly needsReservation: boolean;
  /** Whether the others have formed the cluster without this server, which must then claim a reserved member. */
  readonly isLate: boolean;
  readonly rejoin: Rejoin | undefined;
}

export type StartStep =
  | { readonly kind: "run" }
  /** Forms a cluster with the listed servers, or finds the one that they have. */
  | { readonly kind: "form" }
  | JoinStep
  /** Asks the cluster for approval to set the directory aside. */
  | { readonly kind: "ask"; readonly loss: KvraftError }
  | { readonly kind: "refuse"; readonly error: KvraftError };

/** `answer` is the id of the cluster that the other servers have said to belong to. The first row that applies decides. */
export function nextStep(contents: Contents, settings: StartSettings, answer?: string): StartStep {
  const { config, join } = settings;
  if ("loss" in contents) {
    const { loss, old } = contents;
    // A directory that was prepared from a backup has no member to replace.
    const isPrepared = old?.origin !== undefined && old.state !== "formed";
    return mayRejoin(settings) && !isPrepared ? { kind: "ask", loss } : { kind: "refuse", error: loss };
  }
  const { identity, mark } = contents;
  const setAside = mark?.stage === "empty" ? mark : undefined;
  const isEmpty = identity.state === "alone" && identity.origin === undefined;
  const joinStep = (clusterId?: string) => joinStepOf(settings, clusterId, setAside?.oldId ?? noId);

  if (identity.state === "formed" || identity.state === "joined") return { kind: "run" };
  if (answer !== undefined) return joinStep(answer);
  if (setAside !== undefined && config.rejoin !== undefined) return joinStep(setAside.clusterId);
  if (join !== undefined) return joinStep();
  if (isEmpty && membershipSettingsOf(config).state === "existing") return joinStep();
  return { kind: "form" };
}

function joinStepOf(
  { config, join, others }: StartSettings,
  clusterId: string | undefined,
  oldId: string,
): StartStep {
  const isLate = clusterId !== undefined && config.rejoin === undefined;
  const needsReservation = isLate || membershipSettingsOf(config).state === "existing";
  const mayBeNew = clusterId === undefined && !needsReservation;
  const rejoin = config.rejoin && { ...config.rejoin, oldId, mayBeNew };
  const isOwn = join !== undefined && placeOf(join) === placeOf(config.servers[config.me]!);
  const via = join !== undefined && rejoin === undefined && !isOwn ? [join] : others;
  if (via.length > 0) return { kind: "join", via, clusterId, needsReservation, isLate, rejoin };
  const problem =
    join === undefined
      ? 'the state of the cluster is "existing", and the list of servers has no other; list the members'
      : "--join is this server's own address, and the list of servers has no other; name a member";
  return { kind: "refuse", error: new KvraftError("CONFIG", `Cannot join: ${problem}`) };
}

/** The state of a server in which an error has ended its node, or its attempt to join. */
export interface Situation {
  readonly directory: "open" | "running" | "other";
  /** Whether the directory was removed, moved or replaced. */
  readonly isGone: boolean;
  readonly isStopping: boolean;
}

/** Decides what follows an error. The first row that applies decides. */
export function stepAfter(
  error: KvraftError,
  { directory, isGone, isStopping }: Situation,
  settings: StartSettings,
): "nothing" | "await reservation" | "end" | "end until repair" | "begin anew" | "free space" | "ask" {
  const waits = membershipSettingsOf(settings.config).whenRemoved === "wait";
  const isRemoved = error instanceof NodeRemoved && waits && directory === "running";
  // The leader may have removed this rejoining learner before the server heard that it was admitted.
  const wasDropped = error instanceof LostDirectory && directory === "open";

  if (isRemoved && isStopping) return "nothing";
  if (isRemoved && !isGone) return "await reservation";
  if (!mayRejoin(settings)) return "end";
  if (isStopping) return isCorruption(error) ? "end until repair" : "end";
  if (isGone) return "begin anew";
  if (isNoSpace(error)) return "free space";
  if (wasDropped) return "ask";
  if (isLoss(error) && directory === "running") return "ask";
  return "end";
}

export function mayRejoin({ config, others }: StartSettings): boolean {
  return config.rejoin !== undefined && others.length > 0;
}
