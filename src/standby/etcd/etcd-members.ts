import type { StandbySettings } from "../../config/config.ts";
import type { Clock } from "../../env/clock.ts";
import { TlsFiles } from "../../env/crypto/tls-files.ts";
import type { GrpcDialer } from "../../env/net/grpc.ts";
import { Scope } from "../../env/tasks/scope.ts";
import { errors } from "../../etcd-format/errors.ts";
import type { Message } from "../../etcd-format/wire/messages.ts";
import { KvraftError } from "../../lib/error.ts";
import { otherIdentity, SourceError, tlsFailure } from "../source.ts";
import { clusterMinorOf } from "./cluster-version.ts";
import { answerMsMax, counted, MemberLink, RemoteError } from "./member-link.ts";

/** The pause between two rounds over all members. An election takes about a second. */
const roundPauseMs = 100;
/** The lowest possible key. Counting this key is the cheapest read. */
export const firstKey = Uint8Array.of(0);

/** The members of etcd. All calls go to one member until that member fails. */
export class EtcdMembers {
  readonly clock: Clock;
  readonly settings: StandbySettings;
  readonly scope: Scope;
  readonly #dialer: GrpcDialer;
  readonly #password: () => string;
  #files: TlsFiles | undefined;
  /** The newest link, also while it is being opened. */
  #link: MemberLink | undefined;
  #opening: Promise<MemberLink> | undefined;
  #greeted: MemberLink | undefined;
  #place = -1;

  constructor(settings: StandbySettings, clock: Clock, dialer: GrpcDialer, password: () => string) {
    this.settings = settings;
    this.clock = clock;
    this.scope = new Scope(clock);
    this.#dialer = dialer;
    this.#password = password;
  }

  /** The link to which calls go now, if it is open. */
  get link(): MemberLink | undefined {
    return this.#greeted?.isRetired === false ? this.#greeted : undefined;
  }

  /**
   * Runs `work` on a member that has answered a linearizable read. If the member is unavailable, `work` runs again on the
   * next member, for a full round and at least `patienceMs`. Rejects with a SourceError, or with the error of `work`.
   */
  async ask<Answer>(work: (link: MemberLink) => Promise<Answer>, patienceMs = answerMsMax): Promise<Answer> {
    const untilMs = this.clock.monotonicMs() + patienceMs;
    const { length } = this.settings.servers;
    const problems = new Map<string, RemoteError>();
    for (let tries = 1; !this.scope.isClosed; tries++) {
      const opening = this.#open();
      const link = this.#link;
      try {
        return await work(await opening);
      } catch (error) {
        if (!(error instanceof RemoteError)) throw error;
        if (!error.isAway) throw this.failureOf(link!, error);
        link!.retire();
        problems.set(link!.name, error);
      }
      if (tries % length !== 0) continue;
      if (this.clock.monotonicMs() >= untilMs) break;
      await this.scope.sleep(roundPauseMs);
    }
    const refusals = [...problems].flatMap(([name, { end }]) =>
      end.kind !== "status" && end.isTlsRefusal ? `${name}: ${end.text}` : [],
    );
    // If a member has answered, the call has failed for another reason, such as an election.
    if (refusals.length > 0 && problems.values().every(({ code }) => code === undefined))
      throw tlsFailure(this.settings.of, refusals);
    const alike = [...Map.groupBy(problems.keys(), (name) => problems.get(name)!.message)];
    const why = this.scope.isClosed
      ? "the server stops"
      : alike.map(([text, names]) => `${names.join(", ")}: ${text}`).join(". ");
    throw new SourceError(
      "unreachable",
      `Cannot reach etcd (${why}). Check etcd, the network, and standby.of`,
    );
  }

  /** Like `ask`, but halts the standby if the member belongs to another cluster than `clusterId`. */
  askCluster<Answer>(
    clusterId: string | undefined,
    work: (link: MemberLink) => Promise<Answer>,
    patienceMs?: number,
  ): Promise<Answer> {
    return this.ask((link) => {
      if (clusterId === undefined || link.clusterId === clusterId) return work(link);
      link.retire();
      throw otherIdentity(link.name, link.clusterId, clusterId);
    }, patienceMs);
  }

  failureOf({ name }: MemberLink, { isForbidden, message }: RemoteError): SourceError {
    const isCompacted = message === errors.compacted.message;
    if (!isForbidden)
      return new SourceError("unreachable", `A call of etcd at ${name} has failed: ${message}`, isCompacted);
    return new SourceError(
      "halted",
      `etcd at ${name} refuses the standby: ${message}. The standby needs a user with the role root: set ` +
        "standby.user and standby.passwordFile, or a standby.cert with that user's name",
    );
  }

  close(): void {
    this.scope.close();
    this.#link?.close();
  }

  #open(): Promise<MemberLink> {
    if (this.#opening !== undefined && !this.#link!.isRetired) return this.#opening;
    const { servers, user } = this.settings;
    const login =
      user === undefined ? undefined : () => ({ name: user, password: this.#read(this.#password) });
    const options = { clock: this.clock, dialer: this.#dialer, tls: this.#read(() => this.#tls()), login };
    this.#place = (this.#place + 1) % servers.length;
    const link = new MemberLink(servers[this.#place]!, options);
    this.#link = link;
    this.#opening = greet(link).then(
      () => (this.#greeted = link),
      (error: unknown) => {
        link.retire();
        throw error;
      },
    );
    return this.#opening;
  }

  /** Reloads the TLS files for each new connection. If the files are just being replaced, the old contents stay in use. */
  #tls(): TlsFiles["context"] | undefined {
    if (this.settings.tls === undefined) return undefined;
    try {
      if (this.#files === undefined) this.#files = new TlsFiles(this.settings.tls);
      else this.#files.reload();
    } catch (error) {
      if (this.#files === undefined) throw error;
    }
    return this.#files.context;
  }

  #read<Content>(read: () => Content): Content {
    try {
      return read();
    } catch (error) {
      throw error instanceof KvraftError ? new SourceError("halted", error.message) : error;
    }
  }
}

async function greet(link: MemberLink): Promise<void> {
  await link.logIn();
  const { header, isLearner } = await link.call("Status", {});
  if (isLearner) throw new RemoteError({ kind: "unsent", text: "it is a learner" });
  link.clusterId = hexOf(header?.clusterId ?? 0n);
  await newestRevision(link);
  await clusterMinorOf(link);
}

export function hexOf(id: bigint): string {
  return id.toString(16).padStart(16, "0");
}

export function revisionOf({ header }: Message<"Done">): number {
  return counted(header?.revision ?? 0n);
}

/**
 * Reads etcd's revision linearizably. Afterwards the member has applied all writes that etcd acknowledged before the call.
 */
export async function newestRevision(link: MemberLink): Promise<number> {
  return revisionOf(await link.call("Range", { key: firstKey, countOnly: true }));
}
