import type { Clock } from "../../env/clock.ts";
import type { Append } from "../../env/disk/appended-file.ts";
import type { UsersListener } from "../../kv/state.ts";
import type { ReadonlyUserTable } from "../../kv/users/user-table.ts";
import { boundBytesMax } from "../../wire/state-limits.ts";
import { auditBacklogMax, auditedRefusalsMax } from "./access-limits.ts";
import { describeKeys } from "./missing-right.ts";

interface Refused {
  readonly request: string;
  readonly user: string | undefined;
  readonly from?: string | undefined;
  readonly reason: string;
}

/**
 * Writes one line of JSON for each change of users or members, and for each denied request. A slow
 * or failing disk never delays a request. If the write buffer fills up, records are dropped, and their number is logged.
 */
export class AuditLog {
  readonly #clock: Clock;
  readonly #append: Append;
  readonly #warn: (line: string) => void;
  #backlog = "";
  #isWriting = false;
  #hasFailed = false;
  #omitted = 0;
  #second = { startMs: Number.NEGATIVE_INFINITY, refusals: 0 };

  constructor(clock: Clock, append: Append, warn: (line: string) => void) {
    this.#clock = clock;
    this.#append = append;
    this.#warn = warn;
  }

  record(fields: { readonly event: string; readonly [field: string]: unknown }): void {
    if (this.#backlog.length >= auditBacklogMax) this.#omitted++;
    else this.#backlog += `${JSON.stringify({ time: new Date(this.#clock.wallMs()), ...fields })}\n`;
    if (!this.#hasFailed) this.#write();
  }

  refused(fields: Refused): void {
    if (this.admitsAnother()) this.record({ event: "refusal", ...fields });
  }

  /**
   * Rate-limits the audit records of refused or anonymous requests, so that clients cannot flood the audit log. Call this
   * once before each such record. Returns true if the limit for the current second allows the record.
   */
  admitsAnother(): boolean {
    const hasRoom = ++this.#second.refusals <= auditedRefusalsMax;
    if (!hasRoom) this.#omitted++;
    return hasRoom;
  }

  /** Called several times a second. Once a second, logs the number of dropped records and retries a failed write. */
  tick(): void {
    const startMs = this.#clock.monotonicMs();
    if (startMs - this.#second.startMs < 1000) return;
    this.#second = { startMs, refusals: 0 };
    if (this.#omitted > 0 && this.#backlog.length < auditBacklogMax) {
      this.record({ event: "omitted", count: this.#omitted });
      this.#omitted = 0;
    }
    this.#write();
  }

  /**
   * Returns callbacks through which the state machine writes to the audit log. They record each change of users or roles,
   * and each denied command. They record only selected fields of a change, because it may contain a password hash or a
   * signing key.
   */
  listenerFor(users: ReadonlyUserTable): UsersListener {
    return {
      changed: ({ change }, user, targetId) =>
        this.record({
          event: "change",
          change: change.type,
          number: users.meta.revision,
          user,
          ...("user" in change && { name: change.user, targetId }),
          ...("role" in change && { role: change.role }),
          ...("range" in change && {
            access: change.access,
            keys: describeKeys(change.range, boundBytesMax),
          }),
        }),
      denied: (request, principal) => {
        const reason = "The permission was missing when the command was applied";
        this.refused({ request, user: users.withPrincipal(principal)?.name, reason });
      },
    };
  }

  #write(): void {
    if (this.#isWriting || this.#backlog === "") return;
    this.#isWriting = true;
    const text = this.#backlog;
    // After a failed write, begin with a line break, because the file may end in a partial line.
    this.#append(this.#hasFailed ? `\n${text}` : text, (failure) => {
      this.#isWriting = false;
      if (failure !== undefined && !this.#hasFailed)
        this.#warn(`Cannot write the audit log: ${failure}; the server tries again every second`);
      this.#hasFailed = failure !== undefined;
      if (this.#hasFailed) return;
      this.#backlog = this.#backlog.slice(text.length);
      this.#write();
    });
  }
}
