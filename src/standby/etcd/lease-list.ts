import { idOf, leaseOf, shortenedTtlWarning, ttlMsOf } from "../../etcd-format/translation.ts";
import type { StateChange } from "../../wire/history/state-change.ts";
import type { FeedReader } from "../source.ts";
import { counted, type MemberLink } from "./member-link.ts";

/** The number of concurrent requests for the TTLs of leases. */
const askedAtOnce = 64;

/** Finds the changes of etcd's leases by comparing lists, because leases produce no watch events. */
export class LeaseList {
  /** The leases of the last list. Undefined before the first list. */
  #listed: ReadonlySet<string> | undefined;
  /** The leases that keys have named since the last list. The standby has created these leases, perhaps as placeholders. */
  readonly #used = new Set<string>();

  readonly #ttls: Map<string, number>;
  readonly #reader: FeedReader;
  #hasWarned = false;

  /** `ttls` outlasts the feed. A halted standby opens a feed every few seconds, which must not ask for each TTL again. */
  constructor(ttls: Map<string, number>, reader: FeedReader) {
    this.#ttls = ttls;
    this.#reader = reader;
  }

  use(lease: string): void {
    this.#used.add(lease);
  }

  /**
   * Returns the changes since the last list that was kept, or all leases if `isWhole`. The member must have just answered a
   * linearizable read. A lease id can be granted again with another TTL, which only a full list shows.
   */
  async read(link: MemberLink, isWhole: boolean, used: readonly string[]): Promise<ListedLeases> {
    const before = isWhole ? undefined : this.#listed;
    const { leases } = await link.call("LeaseLeases", {});
    const listed = new Set(leases.map(({ ID }) => leaseOf(ID)));
    const changes: StateChange[] = before === undefined ? [{ kind: "forget leases" }] : [];
    for (const id of this.#ttls.keys()) if (!listed.has(id)) this.#ttls.delete(id);
    const unknown = [...listed].filter((id) => !before?.has(id));
    for (let at = 0; at < unknown.length; at += askedAtOnce)
      await Promise.all(
        unknown.slice(at, at + askedAtOnce).map(async (id) => {
          const ttlMs = await this.#ttlOf(link, id);
          if (ttlMs === 0) listed.delete(id);
          else changes.push({ kind: "lease", id, ttlMs });
        }),
      );
    if (before !== undefined)
      for (const id of new Set([...before, ...used]))
        if (!listed.has(id)) changes.push({ kind: "lease", id, ttlMs: 0 });
    const keep = (): void => {
      this.#listed = listed;
    };
    return { changes, keep };
  }

  /**
   * Takes the leases that keys have named. Call this method before the linearizable read, because a lease that a key names
   * later may be alive and yet missing from the list.
   */
  takeUsed(): string[] {
    const used = [...this.#used];
    this.#used.clear();
    return used;
  }

  /** Returns the granted TTL of a lease in ms, or 0 if the lease has expired or was revoked. */
  async #ttlOf(link: MemberLink, id: string): Promise<number> {
    const known = this.#reader.isHalted?.() ? this.#ttls.get(id) : undefined;
    if (known !== undefined) return known;
    const seconds = counted((await link.call("LeaseTimeToLive", { ID: idOf(id) })).grantedTTL);
    const ttlMs = ttlMsOf(seconds);
    if (ttlMs < seconds * 1000 && !this.#hasWarned) {
      this.#hasWarned = true;
      this.#reader.warn?.(shortenedTtlWarning(id));
    }
    if (ttlMs > 0) this.#ttls.set(id, ttlMs);
    return ttlMs;
  }
}

export interface ListedLeases {
  readonly changes: readonly StateChange[];
  /** Makes this list the base of the next comparison. Call this method when the standby will get the changes. */
  keep(): void;
}
