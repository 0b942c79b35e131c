import { adminCalls } from "../../api/admin-calls.ts";
import { askOnce } from "../../api/call.ts";
import type { Scope } from "../../env/tasks/scope.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import { attemptTimeoutMs } from "../client-limits.ts";
import type { LeaderSearch } from "./leader-search.ts";

const askEveryMs = 50;

/**
 * While calls wait for a server that sends nothing, asks the other members whether they lead. A leader that hangs is then
 * left as soon as it has a successor, and not only when an attempt times out. No call is repeated before that, because the
 * leader may merely be slow.
 */
export class SuccessorSearch {
  readonly #scope: Scope;
  readonly #search: LeaderSearch;
  /** The members whose answer is outstanding. */
  readonly #asked = new Set<ClientEnd>();
  /** The server that sends nothing, and how often its connection had received bytes by then. */
  #quiet: { readonly end: ClientEnd; readonly readCount: number | undefined } | undefined;

  constructor(scope: Scope, search: LeaderSearch) {
    this.#scope = scope;
    this.#search = search;
  }

  begin(end: ClientEnd): void {
    if (this.#search.isPinned || end !== this.#search.current || this.#scope.isClosed) return;
    if (this.#quiet === undefined) this.#scope.after(askEveryMs, () => this.#askAll());
    this.#quiet = { end, readCount: end.connection?.readCount };
  }

  /** The quiet server, if calls still wait for it. */
  get #awaited(): ClientEnd | undefined {
    const { end, readCount } = this.#quiet ?? {};
    const isQuiet = end === this.#search.current && end.connection?.readCount === readCount;
    return isQuiet && end.hasCalls && !this.#scope.isClosed ? end : undefined;
  }

  #askAll(): void {
    const quiet = this.#awaited;
    if (quiet === undefined) {
      this.#quiet = undefined;
      return;
    }
    for (const end of this.#search.members) if (end !== quiet && !this.#asked.has(end)) void this.#ask(end);
    this.#scope.after(askEveryMs, () => this.#askAll());
  }

  async #ask(end: ClientEnd): Promise<void> {
    this.#asked.add(end);
    const reply = await askOnce(end, adminCalls.isLeader, undefined, attemptTimeoutMs);
    this.#asked.delete(end);
    const quiet = this.#awaited;
    if (quiet === undefined || reply.kind === "failure" || !reply.payload.isLeader) return;
    // Two addresses may lead to the same server.
    if (end.helloReply?.nodeId !== quiet.helloReply?.nodeId && this.#search.moveTo(end))
      quiet.abandonLeaderCalls();
  }
}
