import { formatAddress } from "../../address/address.ts";
import { adminCalls } from "../../api/admin-calls.ts";
import { askOnce } from "../../api/call.ts";
import type { Scope } from "../../env/tasks/scope.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import { attemptTimeoutMs } from "../client-limits.ts";
import type { LeaderSearch } from "./leader-search.ts";

const askEveryMs = 50;

interface Silence {
  /** How often the connection had received bytes when its silence was noticed. */
  readonly readCount: number | undefined;
  readonly replaced: (() => void) | undefined;
}

/**
 * While calls wait for a leader that sends nothing, asks the other members whether they lead. A leader that hangs is then
 * left as soon as it has a successor, and not only when an attempt times out. No call is repeated before that, because the
 * leader may merely be slow.
 */
export class SuccessorSearch {
  readonly #scope: Scope;
  readonly #search: LeaderSearch;
  /** The members whose answer is outstanding. */
  readonly #asked = new Set<ClientEnd>();
  /** The connections to the leader that bring nothing. The watches have one of their own. */
  readonly #quiet = new Map<ClientEnd, Silence>();
  #isAsking = false;

  constructor(scope: Scope, search: LeaderSearch) {
    this.#scope = scope;
    this.#search = search;
  }

  /** `replaced` is called if another member leads before `end` receives anything. */
  begin(end: ClientEnd, replaced?: () => void): void {
    if (this.#search.isPinned || this.#scope.isClosed) return;
    this.#quiet.set(end, { readCount: end.connection?.health.readCount, replaced });
    if (!this.#isAsking) this.#scope.after(askEveryMs, () => this.#askAll());
    this.#isAsking = true;
  }

  /** Forgets the connections that have received something since, and those for which no call waits any more. */
  #prune(): void {
    for (const [end, { readCount }] of this.#quiet)
      if (end.connection?.health.readCount !== readCount || !end.hasCalls || this.#scope.isClosed)
        this.#quiet.delete(end);
  }

  #askAll(): void {
    this.#prune();
    this.#isAsking = this.#quiet.size > 0;
    if (!this.#isAsking) return;
    for (const end of this.#search.members)
      if (!this.#asked.has(end) && ![...this.#quiet.keys()].some((quiet) => isSameServer(quiet, end)))
        void this.#ask(end);
    this.#scope.after(askEveryMs, () => this.#askAll());
  }

  async #ask(end: ClientEnd): Promise<void> {
    this.#asked.add(end);
    const reply = await askOnce(end, adminCalls.isLeader, undefined, attemptTimeoutMs);
    this.#asked.delete(end);
    if (reply.kind === "failure" || !reply.payload.isLeader) return;
    this.#prune();
    for (const [quiet, { replaced }] of this.#quiet) {
      if (isSameServer(quiet, end)) continue;
      this.#quiet.delete(quiet);
      const { current } = this.#search;
      if (isSameServer(quiet, current) && this.#search.moveTo(end)) current.abandonLeaderCalls();
      replaced?.();
    }
  }
}

/** Two addresses may lead to the same server. */
function isSameServer(one: ClientEnd, other: ClientEnd): boolean {
  const nodeId = one.helloReply?.nodeId;
  return (
    formatAddress(one.address) === formatAddress(other.address) ||
    (nodeId !== undefined && nodeId === other.helloReply?.nodeId)
  );
}
