import { StateMachine } from "../../../../src/kv/state-machine.ts";
import { emptyBytes, fromUtf8, toUtf8 } from "../../../../src/lib/bytes.ts";
import { crc32 } from "../../../../src/lib/checksum.ts";
import type { RoleRecord } from "../../../../src/wire/standby/role-record.ts";
import type { Site } from "./site.ts";
import type { Sites } from "./sites.ts";

interface Revision {
  /** Its events, with their authors. */
  readonly events: string;
  /** All records after it. */
  readonly records: ReadonlyMap<string, string>;
}

/**
 * The revisions that primaries have made. It watches every state machine from outside, and checks that
 *
 * 1. each state of a standby is one of these, and no revision is made twice,
 * 2. at most one cluster is a primary, unless a promotion was forced,
 * 3. a planned promotion begins with the revision, the leases and the users of the fence.
 */
export class Lineage {
  readonly revisions = new Map<number, Revision>([[1, { events: "", records: new Map() }]]);
  wasForced = false;
  /** Called when a site has committed a change of its role. */
  changed: (site: Site, step: string) => void = () => {};
  readonly #world: Sites;
  readonly #records = new Map<Site, RoleRecord>();
  readonly #fenced = new Map<string, string>();
  readonly #seen = new WeakMap<StateMachine, { revision: number; role: RoleRecord; looks: number }>();

  constructor(world: Sites) {
    this.#world = world;
  }

  recordOf(site: Site): RoleRecord | undefined {
    return this.#records.get(site);
  }

  forget(site: Site): void {
    this.#records.delete(site);
  }

  observe(): Disposable {
    const { prototype } = StateMachine;
    const { applyCommand, continueCommand, reload } = prototype;
    const lineage = this;
    const watched = (method) =>
      function (...given) {
        const result = method.apply(this, given);
        lineage.#look(this, method === reload);
        return result;
      };
    const own = { applyCommand, continueCommand, reload };
    for (const [name, method] of Object.entries(own)) prototype[name] = watched(method);
    return { [Symbol.dispose]: () => void Object.assign(prototype, own) };
  }

  /** For a primary that is no state machine. `changes` has each key's record, or undefined for a deletion. */
  made(revision: number, changes: readonly [string, unknown][]): void {
    const records = new Map(this.revisions.get(revision - 1).records);
    for (const [key, record] of changes)
      if (record === undefined) records.delete(key);
      else records.set(key, textOf(record));
    const events = changes.map(
      ([key, record]) => `${record ? `put ${key} 0 ${textOf(record)}` : `delete ${key} 0 `}`,
    );
    this.revisions.set(revision, { events: events.join(), records });
  }

  /** For such a primary: what its successor must begin with. */
  fenced(attempt: string, revision: number, leases: readonly { id: string; ttlMs: number }[]): void {
    this.#fenced.set(
      attempt,
      JSON.stringify([revision, leases.map(({ id, ttlMs }) => `${id} ${ttlMs}`).sort(), [], [], false]),
    );
  }

  #look(machine: StateMachine, isLoaded: boolean): void {
    const name = this.#world.timeline.running?.name;
    const site = this.#world.machines.find((each) => each.name === name)?.site;
    if (site === undefined || machine.isWriting) return;
    const { revision, role } = machine;
    const seen = this.#seen.get(machine) ?? { revision, role, looks: 0 };
    this.#seen.set(machine, { revision, role, looks: seen.looks + Number(revision !== seen.revision) });
    const isJump = revision - seen.revision >= 2 ** 32;
    if (isLoaded) this.#compare(name, machine);
    else if (isJump) this.revisions.set(revision, { ...this.revisions.get(seen.revision), events: "" });
    else if (revision > seen.revision) {
      this.#pass(name, machine, seen.revision, seen.role.role === "primary");
      if (seen.looks % 16 === 0) this.#compare(name, machine);
    }
    const known = this.#records.get(site);
    if (known === undefined || role.version > known.version) this.#roleChanged(site, machine, known, isJump);
  }

  #pass(name: string, machine: StateMachine, after: number, isPrimary: boolean): void {
    for (const [revision, events] of Map.groupBy(machine.eventsFrom(after + 1), (event) => event.revision)) {
      const changes = events.map(({ key, kind }) => [
        fromUtf8(key),
        kind === "put" ? textOf(machine.getRecordAt(key, revision)) : "",
      ]);
      const text = events
        .map(({ kind, principal }, at) => `${kind} ${changes[at][0]} ${principal} ${changes[at][1]}`)
        .join();
      const known = this.revisions.get(revision);
      if (known === undefined && isPrimary) {
        const records = new Map(this.revisions.get(revision - 1).records);
        for (const [key, record] of changes)
          if (record === "") records.delete(key);
          else records.set(key, record);
        this.revisions.set(revision, { events: text, records });
      } else if (known?.events !== text)
        this.#world.fail(
          `each state is one of the primary: ${name} has ${text.slice(0, 200)} at ${revision}, not ${known?.events.slice(0, 200)}`,
        );
    }
  }

  #compare(name: string, machine: StateMachine): void {
    const { records } = this.revisions.get(machine.revision) ?? {};
    const isSame =
      machine.countKeys(emptyBytes, Infinity).count === records?.size &&
      [...records].every(([key, record]) => textOf(machine.getRecord(toUtf8(key))) === record);
    if (!isSame)
      this.#world.fail(`each state is one of the primary: ${name} has other keys at ${machine.revision}`);
  }

  #roleChanged(site: Site, machine: StateMachine, before: RoleRecord | undefined, isForced: boolean): void {
    const record = machine.role;
    this.#records.set(site, record);
    this.wasForced ||= isForced;
    const primaries = [...this.#records].filter(([, { role }]) => role === "primary");
    if (primaries.length > 1 && !this.wasForced)
      this.#world.fail(`only one cluster takes writes, not ${primaries.map(([{ name }]) => name)}`);
    const step = isForced ? "force" : before && stepOf(before, record);
    if (step === "fence") this.#fenced.set(record.attempt, summaryOf(machine));
    if (step === "promotion" && summaryOf(machine) !== this.#fenced.get(record.attempt))
      this.#world.fail(
        `a promotion loses nothing: found ${summaryOf(machine)}, wanted ${this.#fenced.get(record.attempt)}`,
      );
    if (step === undefined) return;
    this.#world.tell(`${site.name} commits: ${step} ${record.attempt ?? ""} at ${machine.revision}`);
    this.#world.count(step);
    this.changed(site, step);
  }
}

function stepOf(before: RoleRecord, after: RoleRecord): string | undefined {
  if (before.role === after.role)
    return before.attempt === after.attempt ? undefined : after.attempt === undefined ? "abort" : "attempt";
  if (after.role !== "primary") return after.role === "fenced" ? "fence" : "failback";
  return before.role === "fenced" ? "lift" : "promotion";
}

function summaryOf(machine: StateMachine): string {
  while (machine.isLoading) machine.continueLoading();
  const { revision, leases, users } = machine;
  const sorted = (rows) => Array.from(rows, (row) => JSON.stringify(row)).sort();
  const ttls = Array.from(leases.all(), ({ id, ttlMs }) => `${id} ${ttlMs}`).sort();
  return JSON.stringify([
    revision,
    ttls,
    sorted(users.byName.values()),
    sorted(users.roles.values()),
    users.meta.isEnabled,
  ]);
}

function textOf(record): string {
  if (record === undefined) return "nothing";
  const { value, created, modified, count, lease = "", expires = "" } = record;
  return `${value.length}/${crc32(value)}/${created}/${modified}/${count}/${lease}/${expires}`;
}
