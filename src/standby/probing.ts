import type { Trouble } from "../lib/standby-status.ts";
import { Duty } from "./duty.ts";
import { type StandbyHost, withoutAttempt } from "./host.ts";
import { SourceError, type SourceState, type StandbySource } from "./source.ts";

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
    const state = await this.#source.describe().catch((error: unknown) => {
      if (!(error instanceof SourceError)) throw error;
      return undefined;
    });
    await this.#watchOldPrimary(state);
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

  /** Silence proves nothing, so it ends no alert. */
  async #watchOldPrimary(state: SourceState | undefined): Promise<void> {
    const { identity, machine } = this.host.replica;
    const follows = state?.role === "following" && state.other?.clusterId === identity.clusterId;
    const { other } = machine.role;
    const warning = follows || other !== undefined ? undefined : this.#idleSetting(state);
    if (warning !== undefined && this.warning === undefined && !this.isOver) this.host.log("warn", warning);
    this.warning = warning;
    if (state === undefined || other === undefined) return;
    if (follows && other.kind === "kvraft")
      return this.change(() => ({ other: undefined, trouble: undefined }));
    const takesWrites = state.role === "primary" && state.clusterId !== identity.clusterId;
    await this.report(takesWrites ? this.#twoPrimaries : undefined);
  }

  protected override report(trouble: Trouble | undefined): Promise<void> {
    // A probe that was under way must not undo a detach.
    return this.host.replica.machine.role.other === undefined ? Promise.resolve() : super.report(trouble);
  }

  get #twoPrimaries(): Trouble {
    return {
      kind: "two primaries",
      text:
        `The old primary ${this.#address} takes writes too, and this cluster gets none of them. Stop it and run "kvraft ` +
        'standby detach", or empty its data folders and seed it from this cluster',
    };
  }

  #idleSetting(state: SourceState | undefined): string {
    const found =
      state === undefined
        ? "which does not answer"
        : state.clusterId === this.host.replica.identity.clusterId
          ? "which is this cluster itself"
          : "which does not follow this cluster";
    return (
      `standby.of names ${this.#address}, ${found}. This cluster is a primary with data of its own, and the setting ` +
      "never replaces that. Remove the setting, or empty the data folders of all servers to seed a standby"
    );
  }
}
