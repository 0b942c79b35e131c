/** Goal: a request that comes at an unlucky moment is answered with "try again", not with a final refusal. */

import { expect, test } from "bun:test";
import { adminCalls } from "../../../src/api/admin-calls.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import { type Members, membersOf } from "../../../src/replica/members/members.ts";
import type { MemberCaller } from "../../../src/service/members/member-caller.ts";
import { MemberService } from "../../../src/service/members/member-service.ts";
import type { MembershipContext } from "../../../src/service/members/membership-context.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";

const nodeOf = (digit: number) => ({ nodeId: `${digit}`.repeat(16) as NodeId, address: `sim:700${digit}` });

/** A leader that stays at one moment. A quorum confirms its leadership when the test says so. */
function leaderWith(members: Members, isSettled: boolean) {
  const statuses: string[] = [];
  const readIds: number[] = [];
  const service = new MemberService({
    clock: { monotonicMs: () => 0 },
    config: {},
    authorizer: { refusalOf: () => undefined },
    replica: {
      identity: nodeOf(1),
      levelRaiser: { inLog: 1 },
      members: { inForce: members },
      raft: {
        isSettled,
        lastIndex: 0,
        commitIndex: 0,
        progress: new Map(),
        getState: () => ({ last: { index: 0, term: 0 }, durable: 0 }),
      },
      driver: {
        isReady: true,
        readIndex: (id: number) => readIds.push(id) > 0,
        schedule: () => {},
        changeConfiguration: () => ({
          ok: false,
          reason: "illegal",
          text: "the core takes only the end of it",
        }),
      },
    },
  } as unknown as MembershipContext);
  const caller = {
    remainingMs: 86_400_000,
    refused: (status: string) => statuses.push(status),
  } as unknown as MemberCaller<unknown>;
  const confirm = () => {
    for (const id of readIds.splice(0)) service.readable(id);
  };
  return { service, caller, statuses, confirm };
}

test("a server that asks to join while a joint configuration ends is told to try again", () => {
  const joint = membersOf(
    [
      { ...nodeOf(1), role: "voter" },
      { ...nodeOf(2), role: "outgoing" },
    ],
    [],
  );
  const { service, caller, statuses, confirm } = leaderWith(joint, true);
  service.join(caller, { ...nodeOf(3), level: supportedLevel });
  confirm();
  expect(statuses).toEqual(["ErrBusy"]);
});

test("the number of waiting changes is limited, and so is the number of members in one change", () => {
  const { service, caller, statuses, confirm } = leaderWith(
    membersOf([{ ...nodeOf(1), role: "voter" }], []),
    false,
  );
  for (let count = 0; count < 1000; count++) {
    service.change(caller, { promote: [], remove: [nodeOf(2)], replace: [] });
    if (count % 2 === 0) confirm();
  }
  expect(statuses.length).toBeGreaterThan(500);
  expect(new Set(statuses)).toEqual(new Set(["ErrBusy"]));
  const body = new ByteWriter();
  adminCalls.changeMembers.request.write(body, {
    promote: [],
    remove: Array(100_000).fill(nodeOf(2)),
    replace: [],
  });
  expect(() => adminCalls.changeMembers.request.read(new ByteReader(body.take()))).toThrow(
    "the members to change are more than",
  );
});

test("a deposed leader that does not know it gives no final answer, and says later that it does not lead", () => {
  const { service, caller, statuses, confirm } = leaderWith(
    membersOf([{ ...nodeOf(1), role: "voter" }], [nodeOf(2)]),
    true,
  );
  service.join(caller, nodeOf(2));
  expect(statuses).toEqual([]);
  service.lostLeadership();
  expect(statuses).toEqual(["ErrWrongLeader"]);
  service.join(caller, nodeOf(2));
  confirm();
  expect(statuses).toEqual(["ErrWrongLeader", "ErrMembers"]);
});
