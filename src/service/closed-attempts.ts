import { ServiceError } from "../api/service-error.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { Index, Term } from "../raft/types.ts";
import type { Replica } from "../replica/replica.ts";
import { attemptOfTag, originOfBoot, termOfTag } from "../wire/command-tag.ts";

/** The attempts that this leader has promised their origins never to append. See `TaggedWrites`. */
export class ClosedAttempts {
  readonly #raft: Replica["raft"];
  /** The term of the promises. A tag of another term is refused anyway. */
  #term: Term = 0;
  /** The highest closed attempt of each origin, by its boot id. */
  readonly #origins = new Map<string, { readonly origin: Bytes; readonly attempt: number }>();

  constructor({ raft }: Pick<Replica, "raft">) {
    this.#raft = raft;
  }

  /** Closes an origin's attempts up to `attempt`. Returns an index behind which the log will have none of them. */
  close(bootId: string, term: Term, attempt: number): Index {
    if (!this.#raft.isLeader || this.#raft.term !== term)
      throw new ServiceError("ErrWrongLeader", `This node does not lead in term ${term}`);
    if (term !== this.#term) this.#origins.clear();
    this.#term = term;
    if (attempt > (this.#origins.get(bootId)?.attempt ?? 0))
      this.#origins.set(bootId, { origin: originOfBoot(bootId), attempt });
    return this.#raft.lastIndex;
  }

  /** Returns why this leader must not append a tagged command: its origin may have sent the write again. */
  refusalOf(tagged: Bytes): string | undefined {
    if (termOfTag(tagged) !== this.#raft.term) return "The write is for another term";
    return this.#has(tagged) ? "The write was sent again" : undefined;
  }

  #has(tagged: Bytes): boolean {
    if (this.#origins.size === 0) return false;
    for (const { origin, attempt } of this.#origins.values())
      if ((attemptOfTag(tagged, origin) ?? Infinity) <= attempt) return true;
    return false;
  }
}
