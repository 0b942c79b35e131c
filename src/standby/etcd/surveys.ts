import type { StateChange } from "../../wire/history/state-change.ts";
import { type FeedReader, SourceError } from "../source.ts";
import { type EtcdMembers, newestRevision } from "./etcd-members.ts";
import { compactRevisionOf, type EtcdState, stateOf } from "./etcd-state.ts";
import { LeaseList } from "./lease-list.ts";
import type { MemberLink } from "./member-link.ts";
import type { UsersCheck } from "./users-check.ts";
import type { UsersReader } from "./users-reader.ts";

/** etcd's state at one moment, apart from its keys. Apply `changes` only after the keys up to `revision`. */
export interface Survey extends EtcdState {
  readonly atMs: number;
  readonly compactRevision: number;
  readonly changes: readonly StateChange[];
  /** Whether this survey gives the standby all leases and users. False while the standby is being seeded. */
  readonly isComplete: boolean;
}

export interface SurveyOwner {
  readonly members: EtcdMembers;
  readonly users: UsersReader;
  /** The TTLs in ms of the leases that a feed of this process has last listed. */
  readonly leaseTtls: Map<string, number>;
  surveyed(state: EtcdState): void;
}

/** Asks etcd for the state that a watch does not report. Each survey must reach the standby before the next is taken. */
export class Surveys {
  readonly leases: LeaseList;
  readonly #owner: SurveyOwner;
  readonly #reader: FeedReader;
  readonly #users: UsersCheck;
  readonly #clusterId: string;
  #compactRevision = 1;
  /** The fences of the last complete survey. */
  #fences = "";

  constructor(owner: SurveyOwner, clusterId: string, reader: FeedReader, users: UsersCheck) {
    this.leases = new LeaseList(owner.leaseTtls, reader);
    this.#owner = owner;
    this.#clusterId = clusterId;
    this.#reader = reader;
    this.#users = users;
  }

  async take(): Promise<Survey> {
    const { clock } = this.#owner.members;
    const table = this.#reader.users();
    const used = this.leases.takeUsed();
    const [atMs, state] = [clock.monotonicMs(), await this.#ask(stateOf)];
    const fences = state.fences.join();
    const hasNewFence = fences !== "" && fences !== this.#fences;
    this.#owner.surveyed(state);
    await this.#users.check(state.index, hasNewFence ? state.fences : []);
    // Halt here, because a survey that names a fence would complete the promotion without etcd's users.
    const { obstacle } = this.#owner.users;
    if (fences !== "" && obstacle !== undefined) throw new SourceError("halted", obstacle);
    const { leases, compactRevision, revision } = await this.#ask(async (link) => {
      // Catch the member up first, because a member lists its own copy of the leases.
      await newestRevision(link);
      const [leases, compactRevision] = await Promise.all([
        table && this.leases.read(link, hasNewFence, used),
        compactRevisionOf(link, this.#compactRevision),
      ]);
      // Read the revision last: by this revision, the keys of each lease that has left the list are deleted.
      return { leases, compactRevision, revision: await newestRevision(link) };
    });
    leases?.keep();
    if (table !== undefined) this.#fences = fences;
    this.#compactRevision = compactRevision;
    const changes = leases?.changes ?? [];
    return { ...state, revision, atMs, compactRevision, changes, isComplete: table !== undefined };
  }

  #ask<Answer>(work: (link: MemberLink) => Promise<Answer>): Promise<Answer> {
    return this.#owner.members.askCluster(this.#clusterId, work);
  }
}
