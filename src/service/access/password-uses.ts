import type { PasswordUse, PasswordUsesOfMember } from "../../api/calls/users.ts";
import type { Clock } from "../../env/clock.ts";
import type { ReadonlyUserTable } from "../../kv/users/user-table.ts";
import type { Login } from "../../wire/users/login.ts";

/** So many hosts are reported for one password. Further ones are remembered only while they are connected. */
const hostsMax = 100;

type Use = { -readonly [Field in keyof PasswordUse]: PasswordUse[Field] };

/**
 * Remembers when each host has last used each password at this member, itself or through a token. It includes the passwords
 * that are not rotating, because a job that runs once a night has no use between the start of a rotation and its finish.
 */
export class PasswordUses {
  readonly #clock: Clock;
  readonly #users: ReadonlyUserTable;
  readonly #sinceMs: number;
  /** By the user's number, the generation of the password, and the host. */
  readonly #uses = new Map<number, Map<number, Map<string, Use>>>();
  #prunedRevision = 0;

  constructor(clock: Clock, users: ReadonlyUserTable) {
    this.#clock = clock;
    this.#users = users;
    this.#sinceMs = clock.wallMs();
  }

  /** Notes a login or a single request from `remote`, which is `host:port`. */
  note(login: Login | undefined, remote = ""): void {
    this.#use(login, remote);
  }

  /** Notes a connection or a stream, which is a use however idle it is. The caller calls the result at its end. */
  hold(login: Login | undefined, remote = ""): () => void {
    const use = this.#use(login, remote);
    if (use === undefined) return () => {};
    use.connections++;
    let isHeld = true;
    return () => {
      if (!isHeld) return;
      isHeld = false;
      use.connections--;
      use.lastUsedMs = this.#clock.wallMs();
    };
  }

  /** The connected hosts come first, and then the others from the latest use on. */
  report(principal: number, generation: number): PasswordUsesOfMember {
    const nowMs = this.#clock.wallMs();
    const uses = [...(this.#uses.get(principal)?.get(generation)?.values() ?? [])]
      .map((use) => ({ ...use, lastUsedMs: Math.floor(use.connections > 0 ? nowMs : use.lastUsedMs) }))
      .sort((a, b) => b.connections - a.connections || b.lastUsedMs - a.lastUsedMs);
    return { sinceMs: Math.floor(this.#sinceMs), uses: uses.slice(0, hostsMax) };
  }

  #use(login: Login | undefined, remote: string): Use | undefined {
    if (login === undefined || login.isWithoutPassword) return undefined;
    const hosts = this.#uses.get(login.principal)?.get(login.userGeneration) ?? this.#addPassword(login);
    const colon = remote.lastIndexOf(":");
    const host = colon < 0 ? remote : remote.slice(0, colon);
    const use = hosts.get(host) ?? addHost(hosts, host);
    use.lastUsedMs = this.#clock.wallMs();
    return use;
  }

  #addPassword({ principal, userGeneration }: Login): Map<string, Use> {
    this.#dropEndedPasswords();
    const hosts = new Map<string, Use>();
    this.#uses.set(principal, (this.#uses.get(principal) ?? new Map()).set(userGeneration, hosts));
    return hosts;
  }

  #dropEndedPasswords(): void {
    if (this.#prunedRevision === this.#users.meta.revision) return;
    this.#prunedRevision = this.#users.meta.revision;
    for (const [principal, passwords] of this.#uses) {
      for (const userGeneration of passwords.keys())
        if (this.#users.userOf({ principal, userGeneration }) === undefined) passwords.delete(userGeneration);
      if (passwords.size === 0) this.#uses.delete(principal);
    }
  }
}

function addHost(hosts: Map<string, Use>, host: string): Use {
  // Dropping half of the idle hosts at once keeps a new host cheap, also if the hosts take turns.
  if (hosts.size > 0 && hosts.size % (2 * hostsMax) === 0) {
    const idle = [...hosts.values()].filter(({ connections }) => connections === 0);
    for (const old of idle.sort((a, b) => b.lastUsedMs - a.lastUsedMs).slice(hostsMax))
      hosts.delete(old.host);
  }
  const use = { host, lastUsedMs: 0, connections: 0 };
  hosts.set(host, use);
  return use;
}
