/** Deliberate faults that the stories of etcd must notice. `bun canaries.ts NAME...` looks for them in one process. */
import { edit, searchCanaries } from "../canary-search.ts";

/** Every eighth seed has the same story, and every ninth one is a world with users. */
const inStory = (seed: number, noticed: RegExp, step = 8) => ({ source: "etcd", seed, step, noticed });
const sendsClientsAway = /^a member that cannot forward sends its clients elsewhere/;

export const canaries = {
  "the fence does not begin with NOSPACE": {
    ...edit(
      "standby/etcd/etcd-fence",
      "await setAlarm(link, alarmAction.activate, spaceAlarm, attempt);",
      ";",
    ),
    ...inStory(6, /^only one cluster takes writes/),
  },
  "a fence that has fallen is not renewed": {
    ...edit("standby/etcd/etcd-fence", "if (!hasFallen) return false;", "return false;"),
    ...inStory(46, /^a fence that has fallen is renewed/),
  },
  "a fence that an operator has disarmed is raised again": {
    ...edit(
      "standby/etcd-guard",
      "const isPredecessor =",
      "if (attempt && found.fences.length === 0) void etcd.raise(attempt, found.clusterId); const isPredecessor =",
    ),
    ...inStory(30, /^an operator who has gone back to etcd is not fenced again/),
  },
  "writes under a fence that has fallen are not reported": {
    ...edit(
      "standby/etcd-guard",
      "found.fences.length > 0 && after === undefined",
      "found.fences.length > 0",
    ),
    ...inStory(46, /^a primary is not healthy while etcd has moved on/),
  },
  "a lease that is renewed at etcd again expires": {
    ...edit(
      "standby/etcd-guard",
      "if (etcd !== undefined) await this.#leases",
      "if (false) await this.#leases",
    ),
    ...inStory(2, /^a lock has one holder/),
  },
  "no lease ends after a forced promotion": {
    ...edit("standby/etcd-guard", "!this.#haveLeasesStarted && wasForced(record)", "false"),
    ...inStory(7, /^the lease of a dead holder ends/),
  },
  "a halted member is ready": {
    ...edit(
      "protocols/etcd/forward/preconditions",
      'trouble !== undefined && trouble.kind !== "unreachable"',
      "false",
    ),
    ...inStory(28, /^a halted member is not ready/),
  },
  "a member that cannot reach etcd is ready": {
    ...edit("protocols/etcd/forward/forwarding-health", "this.#hasProbeFailed = true;", ""),
    ...inStory(13, sendsClientsAway),
  },
  "a member that cannot forward keeps its watches open": {
    ...edit("protocols/etcd/readiness", "for (const run of this.#atRefusal) run();", ""),
    ...inStory(7, sendsClientsAway),
  },
  "keys do not wait for a check of the users": {
    ...edit("standby/etcd/users-check", "tellsRevocations(state) ? state.revision :", "false ? 0 :"),
    ...inStory(9, /^no right outlives its revocation/, 9),
  },
  "a leader that cannot reach etcd keeps leading": {
    ...edit(
      "standby/reachability",
      "this.#host.replica.leadership.missedSource(nodeId, this.#host.scope)",
      "Promise.resolve(false)",
    ),
    ...inStory(21, /^one member's network does not stop the standby/),
  },
  "the leadership circles while no member reaches etcd": {
    ...edit("standby/reachability", 'typeof answer !== "string" && answer.clusterId === clusterId', "true"),
    ...inStory(141, /^the leadership does not circle/),
  },
  "only the leader is asked whether etcd is dead": {
    ...edit("standby/promotion", "const probes = await asked;", "const probes = [];"),
    ...inStory(13, /^nobody calls etcd dead/),
  },
};

if (import.meta.main) await searchCanaries(canaries);
