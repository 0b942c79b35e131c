import type { RoleRecord } from "../kv/standby/role-record.ts";
import type { Trouble } from "../lib/standby-status.ts";
import { Duty, isSameTrouble } from "./duty.ts";
import { type StandbyHost, withoutAttempt } from "./host.ts";
import { SourceError, type SourceState, type StandbySource, stateOrFailureOf } from "./source.ts";

const probeEveryMs = 2_000;
/** A fenced cluster should soon be a standby, so that the new primary is not alone for long. */
const fencedProbeEveryMs = 250;

/** The duty of a leader whose cluster has the setting, but follows nobody: it watches what the other cluster is. */
export class Probing extends Duty {
  /** Says so if a primary has the setting in vain. */
  warning: string | undefined;
  readonly #source: StandbySource;
  readonly #address: string;

  constructor(host: StandbyHost, source: StandbySource) {
    super(host);
    this.#source = source;
    this.#address = host.config.standby!.of;
  }

  protected async step(): Promise<number> {
    if (this.host.replica.machine.role.role === "fenced") {
      await this.#awaitSuccessor(await this.#source.describe());
      this.succeeded();
      return fencedProbeEveryMs;
    }
    const { version } = this.host.replica.machine.role;
    await this.#watchOther(await stateOrFailureOf(this.#source), version);
    return probeEveryMs;
  }

  /** A successor that was promoted under this cluster's fence has begun with exactly this cluster's state. */
  async #awaitSuccessor({ clusterId, role, promotedBy }: SourceState): Promise<void> {
    const { attempt, other } = this.host.replica.machine.role;
    if (promotedBy !== attempt)
      throw new SourceError(
        "halted",
        `This cluster is fenced, and cannot follow ${this.#address}, which has not taken over by that promotion. If it ` +
          `was aborted, the standby ${other?.address} lifts the fence as soon as it reaches this cluster. If another ` +
          'cluster is the primary, seed this one again from it. If none is, run "kvraft standby promote --force" here',
      );
    const source = { kind: "kvraft", clusterId, address: this.#address } as const;
    if (role !== "primary") return this.report(undefined);
    await this.change((record) => ({
      role: "following",
      other: source,
      trouble: undefined,
      ...withoutAttempt(record),
    }));
  }

  /** `version` is that of the record before the probe, so that a probe that was under way cannot undo a detach. */
  async #watchOther(found: SourceState | SourceError, version: number): Promise<void> {
    const { clusterId } = this.host.replica.identity;
    const record = this.host.replica.machine.role;
    const state = found instanceof SourceError ? undefined : found;
    const follows = state?.role === "following" && state.other?.clusterId === clusterId;
    const trouble = this.#troubleOf(found, record);
    const isExplained = follows || record.other !== undefined || trouble !== undefined;
    const warning = isExplained ? undefined : this.#idleSetting(state, record);
    if (warning !== undefined && this.warning === undefined && !this.isOver) this.host.log("warn", warning);
    this.warning = warning;
    await this.change((now) => {
      if (now.version !== version) return undefined;
      if (follows && now.other?.kind === "kvraft") return { other: undefined, trouble: undefined };
      return isSameTrouble(now.trouble, trouble) ? undefined : { trouble };
    });
  }

  #troubleOf(found: SourceState | SourceError, { epoch, other, trouble }: RoleRecord): Trouble | undefined {
    const { clusterId } = this.host.replica.identity;
    if (found instanceof SourceError) {
      // Silence proves nothing, so it ends no alert.
      if (trouble?.kind === "two primaries") return trouble;
      if (other === undefined || found.trouble.kind === "unreachable") return undefined;
      const text = `The old primary may take writes too, because this cluster cannot check it. ${found.message}`;
      return { kind: "halted", text };
    }
    const namesThis = found.other?.clusterId === clusterId;
    // Two clusters that have never been a pair share only a setting.
    const werePair = epoch > 0 || namesThis;
    if (found.role !== "primary" || found.clusterId === clusterId || !werePair) return undefined;
    // After several promotions, each may take the other for the old one. So only a person can choose.
    const which = namesThis && other === undefined ? "was promoted in place of this one, and " : "";
    return {
      kind: "two primaries",
      text:
        `The cluster ${this.#address} ${which}takes writes too, and neither gets those of the other. Stop the one that ` +
        'was replaced. Then seed it from the other one, or run "kvraft standby detach" there',
    };
  }

  /** Only a cluster that has never had another role, and that names a primary, may have been meant as a new standby. */
  #idleSetting(state: SourceState | undefined, { epoch }: RoleRecord): string {
    const isItself = state?.clusterId === this.host.replica.identity.clusterId;
    const found =
      state === undefined
        ? "which does not answer"
        : isItself
          ? "which is this cluster itself"
          : "which does not follow this cluster";
    const wayOut =
      epoch === 0 && state?.role === "primary" && !isItself
        ? "Remove the setting, or empty the data folders of all servers to seed a standby"
        : "Unless the setting names its standby, remove it";
    return (
      `standby.of names ${this.#address}, ${found}. This cluster is a primary with data of its own, and the setting ` +
      `never replaces that. ${wayOut}`
    );
  }
}
