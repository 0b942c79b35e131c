import { describe, expect, test } from "bun:test";
import type { Address } from "../../../src/address/address.ts";
import { LeaderSearch } from "../../../src/client/leader/leader-search.ts";
import type { ClientEnd } from "../../../src/rpc/client-end.ts";
import { noId } from "../../../src/rpc/hello.ts";

/** Returns an end without a connection. The search only compares ends and reads their addresses. */
function endAt(port: number): ClientEnd {
  const address: Address = { host: "a", port };
  return { address, clusterId: noId, servers: "", connect: () => {} } as Partial<ClientEnd> as ClientEnd;
}

const ends = [endAt(1), endAt(2), endAt(3)];
const silent = { leader: undefined, isLate: true, code: "Unreachable" } as const;
const refusing = { leader: undefined, isLate: false, code: "ErrWrongLeader" } as const;

function search(): LeaderSearch {
  return new LeaderSearch(ends, 400, ({ port }) => endAt(port));
}

test("the search leaves a server that had enough time and did not reply", () => {
  const one = search();
  one.failed(ends[0]!, silent, 400, 0);
  expect(one.current).toBe(ends[1]!);
});

test("the search stays at a server that had little time to reply, so that short deadlines do not drive it past the leader", () => {
  const one = search();
  expect(one.failed(ends[0]!, silent, 25, 0)).toBe(0);
  expect(one.current).toBe(ends[0]!);
  one.failed(ends[0]!, silent, 199, 0);
  expect(one.current).toBe(ends[0]!);
  one.failed(ends[0]!, silent, 200, 0);
  expect(one.current).toBe(ends[1]!);
});

test("after a slow dial the search goes on to the next connected server, and dials the servers between", () => {
  const dialled: number[] = [];
  const ready = new Set([4]);
  const members = [1, 2, 3, 4, 5].map((port) => {
    const connect = () => void dialled.push(port);
    const { isReady } = { isReady: () => ready.has(port) };
    return Object.defineProperty({ ...endAt(port), connect }, "isReady", { get: isReady }) as ClientEnd;
  });
  const one = new LeaderSearch(members, 1500, ({ port }) => endAt(port));
  const dialling = { ...silent, isDialling: true };
  expect(one.failed(members[0]!, dialling, 1500, 0)).toBe(0);
  expect(one.current).toBe(members[3]!);
  expect(dialled).toEqual([2, 3]);
  ready.clear();
  one.failed(members[3]!, dialling, 1500, 0);
  expect(one.current).toBe(members[4]!);
  // After a refusal the search goes on to the next server, connected or not, because that server may be the leader.
  ready.add(4);
  one.failed(members[4]!, refusing, 1500, 0);
  expect(one.current).toBe(members[0]!);
  // The same happens when the attempt had little time, because the missing connection is certain.
  one.failed(members[0]!, dialling, 400, 0);
  expect(one.current).toBe(members[3]!);
});

test("when one connection is silent, the client checks the connections to all other servers", () => {
  const checked: number[] = [];
  const members = [1, 2, 3].map((port) => ({ ...endAt(port), check: () => void checked.push(port) }));
  const checkable = members as Partial<ClientEnd>[] as ClientEnd[];
  const one = new LeaderSearch(
    checkable,
    400,
    (address) =>
      ({
        ...endAt(address.port),
        check: () => void checked.push(address.port),
      }) as Partial<ClientEnd> as ClientEnd,
  );
  const told = one.endOf({ host: "a", port: 9 });
  checkable[1]!.onSilent();
  expect(checked).toEqual([1, 3, 9]);
  told.onSilent();
  expect(checked.slice(3)).toEqual([1, 2, 3]);
});

test("the search leaves a server that refuses, even if the server had little time", () => {
  const one = search();
  one.failed(ends[0]!, refusing, 25, 0);
  expect(one.current).toBe(ends[1]!);
});

test("the search asks the named leader next, even if its address was not known", () => {
  const one = search();
  one.failed(ends[0]!, { leader: { host: "a", port: 3 }, isLate: false, code: "ErrWrongLeader" }, 400, 0);
  expect(one.current).toBe(ends[2]!);
  one.failed(ends[2]!, { leader: { host: "b", port: 9 }, isLate: false, code: "ErrWrongLeader" }, 400, 0);
  expect(one.current.address).toEqual({ host: "a", port: 9 });
  expect(one.ends.length).toBe(4);
});

test("the first round has no pauses, and the pauses after it grow", () => {
  const one = search();
  const waits = Array.from({ length: 7 }, () => one.failed(one.current, refusing, 400, 0));
  expect(waits).toEqual([0, 0, 10, 20, 40, 80, 100]);
  one.found(one.current);
  expect(one.failed(one.current, refusing, 400, 1000)).toBe(0);
});

test("a round among many dead servers takes no longer than a round among three", () => {
  const many = Array.from({ length: 18 }, (_, place) => endAt(place + 1));
  const one = new LeaderSearch(many, 400, ({ port }) => endAt(port));
  for (let tries = 0; tries < 30; tries++) one.failed(one.current, refusing, 400, 0);
  let waitedMs = 0;
  for (const _ of many) waitedMs += one.failed(one.current, refusing, 400, 0);
  expect(waitedMs).toBeWithin(100, 400);
});

test("after a silence the search makes a whole round without pauses, past dead servers", () => {
  const dead = { leader: undefined, isLate: false, code: "Unreachable" } as const;
  const one = search();
  // These attempts take long enough, so the search adds no pauses.
  expect(Array.from({ length: 9 }, () => one.failed(one.current, silent, 400, 0))).toEqual(
    new Array(9).fill(0),
  );
  expect(Array.from({ length: 4 }, () => one.failed(one.current, dead, 400, 0))).toEqual([0, 0, 10, 20]);
});

/** Returns the ports in the order in which the search asks them when every attempt fails. */
function walk(one: LeaderSearch, steps: number, failure: Parameters<LeaderSearch["failed"]>[1]): number[] {
  return Array.from({ length: steps }, () => {
    const { port } = one.current.address;
    one.failed(one.current, failure, 400, 0);
    return port;
  });
}

test("the search leaves a server that goes on naming its own address but does not lead", () => {
  const one = search();
  const asked = Array.from({ length: 8 }, () => {
    const { address } = one.current;
    one.failed(one.current, { ...refusing, leader: { host: "a", port: 1 } }, 400, 0);
    return address.port;
  });
  // The server may be a leader that is not ready yet, so the search asks it again for a while.
  expect(asked).toEqual([1, 1, 1, 1, 1, 2, 1, 1]);
});

test("two members at one address count as one server", () => {
  const one = search();
  one.learn([5, 4, 5].map((port) => ({ host: "a", port })));
  expect(one.ends.map(({ address }) => address.port)).toEqual([1, 2, 3, 5, 4]);
  one.failed(one.current, { ...refusing, leader: { host: "a", port: 5 } }, 400, 0);
  expect(walk(one, 4, refusing)).toEqual([5, 4, 5, 4]);
});

describe("members that were learned", () => {
  const members = [4, 3, 5].map((port) => ({ host: "a", port }));

  test("take the first places, and the given servers are the last resort", () => {
    const one = search();
    one.learn(members);
    // The search stays at the present server, which is not a member.
    expect(one.current).toBe(ends[0]!);
    const unreachable = { ...silent, isLate: false };
    expect(walk(one, 12, unreachable)).toEqual([1, 2, 4, 3, 5, 1, 2, 4, 3, 5, 1, 2]);
  });

  test.each([
    ["a member that is back", 2, [3, 2]],
    ["a given server", 6, [3, 6]],
    ["nobody", 3, [3, 4, 5, 6, 7, 1]],
  ])("are dialled beside the given servers, and dead ones are skipped for %s", (_, live, expected) => {
    const dialled = [];
    const given = [1, 2, 3, 4, 5, 6, 7].map((port) => ({
      ...endAt(port),
      isClosed: port === 5,
      connect: () => dialled.push(port),
    }));
    const one = new LeaderSearch(given, 400, ({ port }) => endAt(port));
    one.learn([given[0].address, given[1].address]);
    const unreachable = { ...silent, isLate: false };
    expect(walk(one, 2, unreachable)).toEqual([1, 2]);
    expect(dialled).toEqual([1, 2, 3, 4, 6, 7]);
    given[live - 1].isReady = true;
    expect(walk(one, expected.length, unreachable)).toEqual(expected);
  });

  test("that answer keep the search among the members, so old servers that hang cost no time", () => {
    const one = search();
    one.learn(members);
    one.failed(ends[0]!, { ...refusing, leader: { host: "a", port: 4 } }, 400, 0);
    expect(walk(one, 7, refusing)).toEqual([4, 3, 5, 4, 3, 5, 4]);
  });

  test("that answer for several rounds without a leader do not keep the search from the other servers", () => {
    const one = search();
    // A removed server that does not know of its removal names former members.
    one.learn([
      { host: "a", port: 1 },
      { host: "a", port: 9 },
    ]);
    const asked = new Set(walk(one, 16, refusing));
    expect([...asked].sort()).toEqual([1, 2, 3, 9]);
  });

  test("are listed after the given servers, and keep their connections when the list arrives again", () => {
    const closed: number[] = [];
    const one = new LeaderSearch(
      ends,
      400,
      ({ port }) =>
        ({
          ...endAt(port),
          close: async () => void closed.push(port),
        }) as Partial<ClientEnd> as ClientEnd,
    );
    one.learn(members);
    const four = one.endOf({ host: "a", port: 4 });
    expect(one.ends.map(({ address }) => address.port)).toEqual([1, 2, 3, 4, 5]);
    one.learn([4, 6].map((port) => ({ host: "a", port })));
    expect(one.endOf({ host: "a", port: 4 })).toBe(four);
    expect(one.ends.map(({ address }) => address.port)).toEqual([1, 2, 3, 4, 6]);
    expect(closed).toEqual([5]);
    one.learn([]);
    expect(one.ends.length).toBe(5);
  });

  test("are in each hello", () => {
    const servers = "a:7 a:8 nonsense";
    const one = search();
    one.found({ ...ends[0]!, servers } as Partial<ClientEnd> as ClientEnd);
    expect(one.ends.map(({ address }) => address.port)).toEqual([1, 2, 3, 7, 8]);
  });
});

describe("after the first round", () => {
  const naming = (port: number) => ({ ...refusing, leader: { host: "a", port } });
  /** Fails the present attempt, and returns the pause. Each attempt is one second after the last. */
  let nowMs = 0;
  const fail = (one: LeaderSearch, failure: Parameters<LeaderSearch["failed"]>[1]) => {
    nowMs += 1_000;
    return one.failed(one.current, failure, 400, nowMs);
  };

  test("the search asks a newly named leader without a pause", () => {
    const one = search();
    expect([1, 2, 3, 4].map(() => fail(one, refusing))).toEqual([0, 0, 10, 20]);
    expect(fail(one, naming(3))).toBe(0);
    expect(one.current).toBe(ends[2]!);
    one.found(one.current);
    expect([1, 2, 3].map(() => fail(one, refusing))).toEqual([0, 0, 10]);
    expect(fail(one, naming(3))).toBe(0);
  });

  test("the search pauses when servers name each other, or always name another address", () => {
    const circle = search();
    expect([2, 1, 2, 1, 2].map((port) => fail(circle, naming(port)))).toEqual([0, 0, 10, 20, 40]);
    const endless = search();
    const pauses = [11, 12, 13, 14, 15].map((port) => fail(endless, naming(port)));
    expect(pauses.map((ms) => ms > 0)).toEqual([false, false, false, true, true]);
  });

  test("servers that always name another address cannot fill the client with connections, or shorten its pause", () => {
    const open = new Set<number>();
    const one = new LeaderSearch(ends, 400, ({ port }) => {
      open.add(port);
      return Object.assign(endAt(port), { close: async () => void open.delete(port) });
    });
    const pauses = Array.from({ length: 500 }, (_, at) => fail(one, naming(100 + at)));
    expect(one.current.address.port).toBe(599);
    expect([open.size, one.ends.length]).toEqual([16, 19]);
    expect(open).toContain(598);
    expect(pauses.at(-1)).toBe(16);
  });
});
