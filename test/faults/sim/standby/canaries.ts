/** Deliberate faults that the worlds with a standby must notice. `bun canaries.ts NAME...` looks for them in one process. */
import { edit, searchCanaries } from "./canary-search.ts";

/** The search begins with `seed`, which has found the fault the last time. */
export const canaries = {
  "apply takes a write that was proposed before the fence": {
    ...edit(
      "kv/state-machine",
      'state.role.role !== "primary" && needsPrimary(command, principal, state.role)',
      "false",
    ),
    seed: 29,
    noticed: /^each state is one of the primary|^a promotion loses nothing/,
  },
  "a standby is promoted without its source's last changes": {
    ...edit(
      "standby/promotion",
      "await pollUntil(",
      'await changeRole(this.#host, (record) => record.epoch === epoch ? { role: "primary" } : undefined); await pollUntil(',
    ),
    seed: 8,
    noticed: /^a promotion loses nothing/,
  },
  "an abort lifts the fence before it commits its epoch": {
    ...edit(
      "standby/promotion",
      "let wasPromoting = false;",
      "let wasPromoting = false; if (this.#record.attempt) await this.#parts.source.lift(this.#record.attempt).catch(() => {});",
    ),
    seed: 4,
    noticed: /^only one cluster takes writes/,
  },
  "a second standby's fence replaces the first": {
    edits: [
      edit("standby/source-side", 'if (record.role !== "primary")', "if (false)"),
      // The assertion would notice it before the checkers do.
      edit("standby/host", "assertRoleChange(before, after, isForced);", ""),
    ].flatMap(({ edits }) => edits),
    seed: 113,
    noticed: /^only one cluster takes writes|^a promotion loses nothing/,
  },
  "a linearizable read does not ask the source": {
    ...edit("standby/source-barrier", "this.#unasked.push(resolve);", "resolve(undefined);"),
    seed: 1,
    noticed: /^the history is linearizable/,
  },
  "a fenced cluster answers reads": {
    ...edit(
      "service/read-processor",
      '(role.role === "following" && hasSource)',
      'role.role === "fenced" || hasSource',
    ),
    seed: 5,
    noticed: /^the history is linearizable/,
  },
  "a fenced cluster renews leases": {
    ...edit(
      "wire/command-facts",
      "return commandFacts[command.type].needsPrimary(",
      'return command.type !== "renew" && commandFacts[command.type].needsPrimary(',
    ),
    seed: 123,
    noticed: /^a lock has one holder/,
  },
  "a part of a revision is applied as a whole one": {
    ...edit("standby/served-feed", "return batch(isBetween);", "return batch(true);"),
    seed: 6,
    noticed: /^each state is one of the primary/,
  },
  "a lease that has ended stays on the standby": {
    ...edit("kv/standby/mirror-writer", "if (leases.get(id)?.keyCount === 0)", "if (false)"),
    seed: 1,
    noticed: /^a promotion loses nothing/,
  },
  "the lag counts from the arrival of a batch": {
    ...edit("standby/kvraft-source", "this.#readAtMs ?? sentMs + heldMs", "this.#env.clock.monotonicMs()"),
    seed: 154,
    noticed: /^the lag is true/,
  },
  "a standby over its quota halts": {
    ...edit(
      "standby/mirror",
      "if (batch.changes.length > 0) checkRoom(replica, bytes);",
      'if (replica.quota.isExceeded) throw finalHalt("quota", "raise it");',
    ),
    seed: 7,
    noticed: /^a standby applies what its source has committed/,
  },
  "a source's successor is taken for an unknown cluster": {
    ...edit(
      "standby/following",
      "if (!isSuccessor(found, other!.clusterId))",
      "throw replacedSource(of, clusterId, other.clusterId); if (false)",
    ),
    seed: 7,
    noticed: /^no advice makes a second primary/,
  },
  "a primary that comes back does not ask": {
    ...edit("standby/cluster-start", 'this.#host.config.standby?.kind === "kvraft"', "false"),
    seed: 7,
    noticed: /^an old primary comes back fenced/,
  },
  "a forwarded write is repeated after an unknown outcome": {
    ...edit(
      "protocols/etcd/forward/forwarded-call",
      "throw this.#unknown(error);",
      "this.#leave(link, error);",
    ),
    source: "etcd",
    seed: 142,
    noticed: /^a write is applied once|^the history is linearizable/,
  },
  "a forwarded write is answered before the member has it": {
    ...edit("protocols/etcd/forward/forwarded-call", "await this.#reach(revisionOf(response), had);", ""),
    source: "etcd",
    seed: 1,
    noticed: /^a member has the writes that it has acknowledged/,
  },
  "a write that meets the fence fails": {
    ...edit("protocols/etcd/forward/forwarded-call", "error.code === code.dataLoss", "false"),
    source: "etcd",
    seed: 10,
    noticed: /^a client of the standby sees no error/,
  },
  "the leases of etcd's clients run out after the promotion": {
    ...edit("kv/commands/role", ' || after.other?.kind === "etcd") return "none";', ') return "none";'),
    source: "etcd",
    seed: 8,
    noticed: /^a lock has one holder/,
  },
  "a promotion does not wait for etcd's last leases": {
    ...edit(
      "standby/etcd/surveys",
      "table && this.leases.read(link, hasNewFence, used)",
      "hasNewFence ? undefined : table && this.leases.read(link, false, used)",
    ),
    source: "etcd",
    seed: 5,
    noticed: /^a promotion loses nothing/,
  },
};

if (import.meta.main) await searchCanaries(canaries);
