import { renewerRights } from "../kv/commands/renew.ts";
import type { StateReader } from "../kv/state-reader.ts";
import { type Bytes, copyBytes } from "../lib/bytes.ts";
import { Queue } from "../lib/queue.ts";
import type { LogCommand } from "../wire/log-command.ts";
import type { TxnOperation } from "../wire/transaction/transaction.ts";
import type { UserChange } from "../wire/users/user-change.ts";
import type { RenewalBatch } from "./renewal-batch.ts";

/** What a proposed entry may do to the outcome of later renewals. */
type Proposal = { readonly index: number } & (
  | { readonly kind: "renewals"; readonly batch: RenewalBatch; readonly stampMs: number }
  | { readonly kind: "grant or revoke"; readonly lease: string }
  | { readonly kind: "attach"; readonly lease: string; readonly key: Bytes }
  | { readonly kind: "rights" }
);

/** What the committed but unapplied log entries will do to one lease. */
interface Outlook {
  usedIndex: number;
  /** The index of the last entry that grants or revokes the lease. */
  changeIndex: number;
  /** The index of the last renewal whose outcome is not known. */
  doubtIndex: number;
  /** The index of the last renewal that will succeed. It sets the lease's deadline to `deadlineMs`. */
  renewalIndex: number;
  deadlineMs: number;
  /** The keys that may be attached. The holder must be allowed to write them. */
  readonly keys: { readonly index: number; readonly key: Bytes }[];
}

/** The changes of users and roles that take no permission away, and so cannot make a renewal fail. */
const harmlessChanges: ReadonlySet<UserChange["type"]> = new Set([
  ...(["add-user", "add-role", "grant-role", "set-password", "add-signing-key"] as const),
]);

/**
 * Answers committed renewals that wait behind a long command, if their outcome is certain. A leader that serves has applied
 * all entries of earlier terms, so it has proposed every entry between its state and a renewal, and noted it here.
 */
export class RenewalForecast {
  readonly #machine: StateReader;
  /**
   * The proposed entries that can affect renewals, in log order. Nearly all are applied as soon as they commit, and dropped
   * unread.
   */
  readonly #proposals = new Queue<Proposal>();
  /** The predicted state of each lease, by lease id, least recently used first. */
  readonly #outlooks = new Map<string, Outlook>();
  #rightsIndex = 0;
  #enableIndex = 0;
  #appliedIndex = 0;

  constructor(machine: StateReader) {
    this.#machine = machine;
  }

  get isIdle(): boolean {
    return this.#proposals.length === 0 && this.#outlooks.size === 0;
  }

  renewalsProposed(index: number, batch: RenewalBatch, stampMs: number): void {
    this.#proposals.push({ index, kind: "renewals", batch, stampMs });
  }

  commandProposed(index: number, command: LogCommand): void {
    if (command.type === "transaction") this.#noteOperation(index, command);
    // A role change may fence the cluster, after which nobody may renew. So treat it as a change of permissions.
    if (command.type === "role") this.#proposals.push({ index, kind: "rights" });
    if (command.type !== "users") return;
    if (command.change.type === "enable") this.#enableIndex = index;
    if (this.#mayNeedRights && !harmlessChanges.has(command.change.type))
      this.#proposals.push({ index, kind: "rights" });
  }

  /** Call it only while this node leads in the term of the proposals. */
  advance(appliedIndex: number, commitIndex: number): void {
    this.#appliedIndex = appliedIndex;
    for (const [lease, { usedIndex }] of this.#outlooks) {
      if (usedIndex > appliedIndex) break;
      this.#outlooks.delete(lease);
    }
    while ((this.#proposals.first?.index ?? Number.POSITIVE_INFINITY) <= commitIndex) {
      const proposal = this.#proposals.shift()!;
      if (proposal.index > appliedIndex) this.#committed(proposal);
    }
  }

  lostLeadership(): void {
    this.#proposals.clear();
    this.#outlooks.clear();
    this.#rightsIndex = this.#enableIndex = 0;
  }

  get #mayNeedRights(): boolean {
    return this.#machine.users.meta.isEnabled || this.#enableIndex > this.#appliedIndex;
  }

  #noteOperation(index: number, operation: TxnOperation): void {
    if (operation.type === "transaction") {
      for (const each of operation.transaction.ifTrue) this.#noteOperation(index, each);
      for (const each of operation.transaction.ifFalse) this.#noteOperation(index, each);
    } else if (operation.type === "grant" || operation.type === "revoke")
      this.#proposals.push({ index, kind: "grant or revoke", lease: operation.lease });
    else if (operation.type === "put" && operation.lease !== undefined && this.#mayNeedRights)
      this.#proposals.push({ index, kind: "attach", lease: operation.lease, key: copyBytes(operation.key) });
  }

  #committed(proposal: Proposal): void {
    const { index } = proposal;
    if (proposal.kind === "rights") this.#rightsIndex = index;
    else if (proposal.kind === "grant or revoke") this.#outlookOf(proposal.lease, index).changeIndex = index;
    else if (proposal.kind === "attach") this.#outlookOf(proposal.lease, index).keys.push(proposal);
    else
      proposal.batch.answerEarly(this.#machine.revision, (lease, principal) => {
        const outlook = this.#outlookOf(lease, index);
        const ttlMs = this.#outcomeOf(lease, outlook, principal, proposal.stampMs);
        if (ttlMs === undefined) outlook.doubtIndex = index;
        else if (ttlMs > 0)
          Object.assign(outlook, { renewalIndex: index, deadlineMs: proposal.stampMs + ttlMs });
        return ttlMs;
      });
  }

  #outlookOf(lease: string, index: number): Outlook {
    const fresh: Outlook = {
      changeIndex: 0,
      doubtIndex: 0,
      renewalIndex: 0,
      deadlineMs: 0,
      keys: [],
      usedIndex: 0,
    };
    const outlook = this.#outlooks.get(lease) ?? fresh;
    outlook.usedIndex = index;
    while (outlook.keys.length > 0 && outlook.keys[0]!.index <= this.#appliedIndex) outlook.keys.shift();
    this.#outlooks.delete(lease);
    this.#outlooks.set(lease, outlook);
    return outlook;
  }

  /** Returns the time to live that the renewal will give, 0 if it will fail, or undefined if only applying can tell. */
  #outcomeOf(id: string, outlook: Outlook, principal: number, stampMs: number): number | undefined {
    const machine = this.#machine;
    if (machine.isLoading || outlook.changeIndex > this.#appliedIndex) return undefined;
    if (machine.role.role !== "primary") return undefined;
    const lease = machine.leases.get(id);
    if (lease === undefined) return 0;
    const { deadlineMs } = outlook.renewalIndex > this.#appliedIndex ? outlook : lease;
    if (deadlineMs <= stampMs) return outlook.doubtIndex <= this.#appliedIndex ? 0 : undefined;
    return this.#staysPermitted(id, outlook, principal) ? lease.ttlMs : undefined;
  }

  #staysPermitted(lease: string, { keys }: Outlook, principal: number): boolean {
    const { users } = this.#machine;
    if (this.#rightsIndex > this.#appliedIndex) return false;
    const rights = renewerRights(users, principal);
    return rights.mayUseLease("write", lease) && keys.every(({ key }) => rights.mayUse("write", key));
  }
}
