/**
 * A model of three members, their logs and terms, and the tagged writes of member 0, the origin. The product decides whether a
 * leader appends a tag, which index a closing names, whether an entry has an attempt's tag, and when an attempt is over.
 *
 * A log is a text. A digit is the first entry of that term, and a letter is the entry of an attempt. Raft is abstract: a member
 * with a vote becomes the leader of the next term, and a leader copies one entry at a time. The model allows more than a real
 * network does: any leader may get an attempt, at any time, and any attempt may be closed.
 */
import * as outcome from "../../../src/service/attempt-outcome.ts";
import * as closedAttempts from "../../../src/service/closed-attempts.ts";
import { headBytes } from "../../../src/wire/command-head.ts";
import * as tags from "../../../src/wire/command-tag.ts";

interface Bounds {
  readonly terms: number;
  /** Each is a new write or a repeat, which look the same to the servers. */
  readonly attempts: number;
  readonly hasSnapshots?: boolean;
  readonly hasRestart?: boolean;
}

const members = [0, 1, 2];
const letters = "abcdef";
const bootIds = ["00000000000000aa", "00000000000000bb"];
const isOpen = ({ state }) => state === "open";
const isDigit = (entry: string) => entry <= "9";

function termAt(log: string, index: number): number {
  for (let at = index - 1; at >= 0; at--) if (isDigit(log[at])) return Number(log[at]);
  return 0;
}

/** `broken` replaces exports of the product. */
export function taggedWriteModel(bounds: Bounds, broken = {}) {
  const product = { ...outcome, ...closedAttempts, ...tags, ...broken };
  const origins = bootIds.map(product.originOfBoot);
  const bytesOf = ({ boot, number, term }) =>
    product.withTag(new Uint8Array(headBytes), origins[boot], number, term);
  const withAttempt = (state, at, change) => state.attempts.with(at, { ...state.attempts[at], ...change });

  const end = (state, at, outcome) => ({
    ...state,
    attempts: withAttempt(state, at, { state: outcome, appliedIndex: 0 }),
  });

  /** The product's promises, as a leader has them after the closings so far. */
  function promisesOf(state, leader) {
    const raft = { isLeader: true, term: state.terms[leader], lastIndex: state.logs[leader].length };
    const promises = new product.ClosedAttempts({ raft });
    for (const [boot, number] of state.closed[leader].entries())
      if (number > 0) promises.close(bootIds[boot], raft.term, number);
    return promises;
  }

  function follow(state, member, term) {
    return {
      ...state,
      terms: state.terms.with(member, term),
      leads: state.leads.with(member, false),
      closed: state.closed.with(member, [0, 0]),
    };
  }

  function raftSteps(state, steps) {
    const { logs, terms, leads, committed } = state;
    const nextTerm = Math.max(...terms) + 1;
    for (const one of members)
      for (const other of members) {
        if (one === other) continue;
        const [log, otherLog] = [logs[one], logs[other]];
        const ahead =
          termAt(log, log.length) - termAt(otherLog, otherLog.length) || log.length - otherLog.length;
        if (nextTerm <= bounds.terms && ahead >= 0) {
          const next = follow(follow(state, one, nextTerm), other, nextTerm);
          next.leads[one] = true;
          next.logs = logs.with(one, log + nextTerm);
          steps.push([`${other} elects ${one} in term ${nextTerm}`, next]);
        }
        if (!leads[one] || terms[other] > terms[one]) continue;
        const following = terms[other] < terms[one] ? follow(state, other, terms[one]) : state;
        if (other === 0 && following !== state) steps.push([`0 hears ${one}`, following]);
        let shared = 0;
        while (shared < log.length && log[shared] === otherLog[shared]) shared++;
        if (shared === log.length) continue;
        const copied = log.slice(0, shared + 1);
        const commits = termAt(copied, copied.length) === terms[one] && copied.length > committed.length;
        const next = {
          ...following,
          logs: logs.with(other, copied),
          committed: commits ? copied : committed,
        };
        steps.push([`${one} copies ${copied} to ${other}`, next]);
      }
  }

  function leaderSteps(state, leader, steps) {
    let promises;
    for (const [at, attempt] of state.attempts.entries()) {
      if (attempt.isInFlight) {
        promises ??= promisesOf(state, leader);
        const isRefused = promises.refusalOf(bytesOf(attempt)) !== undefined;
        const attempts = withAttempt(state, at, { isInFlight: false });
        if (!isRefused) {
          const logs = state.logs.with(leader, state.logs[leader] + letters[at]);
          steps.push([`${leader} appends ${letters[at]}`, { ...state, attempts, logs }]);
        } else if (isOpen(attempt))
          steps.push([`${leader} refuses ${letters[at]}`, end({ ...state, attempts }, at, "repeatable")]);
      }
      const { term, number, boot } = attempt;
      if (!isOpen(attempt) || leader === 0 || term !== state.terms[leader]) continue;
      const index = promisesOf(state, leader).close(bootIds[boot], term, number);
      const highest = state.closed[leader].with(boot, Math.max(number, state.closed[leader][boot]));
      const next = { ...state, closed: state.closed.with(leader, highest), closing: { term, number, index } };
      steps.push([`${leader} closes ${letters[at]} at ${index}`, next]);
    }
  }

  function originSteps(state, steps) {
    const { attempts, applied, committed, boot } = state;
    const term = state.terms[0];
    const maySend = attempts.length < bounds.attempts;
    if (maySend && term > 0) {
      const number = attempts.filter((each) => each.boot === boot).length + 1;
      const appliedIndex = bounds.hasSnapshots ? applied : 0;
      const attempt = { boot, number, term, appliedIndex, state: "open", isInFlight: true };
      const next = { ...state, attempts: [...attempts, attempt] };
      steps.push([`0 sends ${letters[attempts.length]} in term ${term}`, next]);
    }
    if (applied < committed.length && state.logs[0].startsWith(committed.slice(0, applied + 1))) {
      const entry = committed[applied];
      const tagged = isDigit(entry) ? undefined : bytesOf(attempts[letters.indexOf(entry)]);
      const number = tagged && product.attemptOfTag(tagged, origins[boot]);
      const at = attempts.findIndex((each) => isOpen(each) && each.number === number);
      const next = { ...state, applied: applied + 1 };
      steps.push([`0 applies ${entry}`, at < 0 ? next : end(next, at, "done")]);
      if (bounds.hasSnapshots && attempts.some(isOpen))
        steps.push([`a snapshot brings ${entry}`, { ...next, snapshotIndex: applied + 1 }]);
    }
    const appliedId = { index: applied, term: termAt(committed, applied) };
    for (const [at, attempt] of attempts.entries()) {
      if (!isOpen(attempt) || !product.isOver(attempt, appliedId, state.closing)) continue;
      const fate = product.isHidden(attempt, state.snapshotIndex) ? "unknown" : "repeatable";
      steps.push([`${letters[at]} is over`, end(state, at, fate)]);
    }
    if (bounds.hasRestart && boot === 0 && attempts.length > 0 && maySend)
      steps.push([
        "0 restarts",
        {
          ...follow(state, 0, term),
          ...{ boot: 1, applied: 0, snapshotIndex: 0, closing: undefined },
          attempts: attempts.map((each) =>
            isOpen(each) ? { ...each, state: "unknown", appliedIndex: 0 } : each,
          ),
        },
      ]);
  }

  return {
    initial: {
      ...{ logs: ["", "", ""], terms: [0, 0, 0], leads: [false, false, false], committed: "" },
      ...{ boot: 0, applied: 0, snapshotIndex: 0, closing: undefined, attempts: [] },
      closed: members.map(() => [0, 0]),
    },

    keyOf({ logs, terms, leads, closed, committed, closing, attempts, ...origin }) {
      const memberKey = (at) =>
        `${logs[at]}${leads[at] ? "+" : "-"}${terms[at]}${closed[at][0]}${closed[at][1]};`;
      // The two other members are interchangeable.
      const [one, other] = [memberKey(1), memberKey(2)];
      let key = memberKey(0) + (one < other ? one + other : other + one);
      key += `${committed};${origin.boot}${origin.applied}${origin.snapshotIndex}`;
      if (closing !== undefined) key += `${closing.term}${closing.number}${closing.index}`;
      for (const { boot, term, appliedIndex, state, isInFlight } of attempts)
        key += `;${boot}${term}${appliedIndex}${state[0]}${+isInFlight}`;
      return key;
    },

    stepsOf(state) {
      const steps = [];
      originSteps(state, steps);
      for (const member of members) if (state.leads[member]) leaderSteps(state, member, steps);
      raftSteps(state, steps);
      return steps;
    },

    // A write gets a further attempt only when the last one was given up. So it is applied at most once if none of those is.
    violationOf({ attempts, committed }) {
      for (const [at, { state }] of attempts.entries()) {
        const isCommitted = committed.includes(letters[at]);
        if (state === "repeatable" && isCommitted) return "an attempt that may be repeated is committed";
        if (state === "done" && !isCommitted) return "an attempt has succeeded, and is not committed";
      }
      return undefined;
    },
  };
}
