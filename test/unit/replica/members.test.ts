import { expect, test } from "bun:test";
import type { NodeId } from "../../../src/raft/types.ts";
import {
  decodeMembers,
  encodeMembers,
  type Member,
  membersOf,
  noMembers,
} from "../../../src/replica/members/members.ts";
import { afterJoint, withLearner, withProfile, withVoters } from "../../../src/replica/members/membership.ts";

const idOf = (number: number) => number.toString(16).padStart(16, "0") as NodeId;

test("the last 64 removed members are remembered in order", () => {
  let members = noMembers;
  for (let number = 1; number <= 100; number++) {
    const learner: Member = { nodeId: idOf(number), address: `h:${number}`, role: "learner" };
    members = withVoters(membersOf([...members.list, learner], members.removed), {
      promote: [],
      remove: [learner.nodeId],
    });
    members = decodeMembers(encodeMembers(members));
  }
  expect(members.removed.map(({ nodeId }) => nodeId)).toEqual(
    Array.from({ length: 64 }, (_, at) => idOf(37 + at)),
  );
});

test("a change of the members keeps the fields that a later build has written", () => {
  const laterFields = Uint8Array.of(100, 2, 0xaa, 0xbb, 200, 0);
  const [one, two, three] = [1, 2, 3].map(idOf) as [NodeId, NodeId, NodeId];
  const list: Member[] = [one, two].map((nodeId, at) => ({
    ...{ nodeId, address: `h:${at + 1}`, role: "voter", laterFields },
  }));
  const reread = (members: typeof noMembers) => decodeMembers(encodeMembers(members));
  let members = reread(membersOf(list, []));
  members = reread(
    withLearner(members, three, { address: "h:3", peerAddress: "h:13", level: 2, name: "gamma" }),
  );
  members = reread(withProfile(members, one, { address: "h:9", name: "alpha" }));
  members = reread(afterJoint(reread(withVoters(members, { promote: [three], remove: [two] }))));
  expect(members.list).toEqual([
    { nodeId: one, address: "h:9", name: "alpha", role: "voter", laterFields },
    { nodeId: three, address: "h:3", peerAddress: "h:13", level: 2, name: "gamma", role: "voter" },
  ]);
  expect(members.removed).toEqual([{ nodeId: two, address: "h:2", laterFields }]);
});

test("a member whose fields are no record is a DecodeError", () => {
  const records: readonly (readonly [string, string])[] = [
    ["no node id", "0203683a31"],
    ["no address", "01080000000000000001"],
    ["an unknown role", "010800000000000000010203683a31040109"],
    ["behind the field 2", "0108000000000000000102" + "03683a310203683a31"],
    ["no host:port", "010800000000000000010201" + "68040100"],
    ["a name that no configuration can give", "010800000000000000010203683a3104010006010a"],
    ["has no role", "010800000000000000010203683a31"],
  ];
  for (const [problem, hex] of records) {
    const record = Buffer.from(hex, "hex");
    const bytes = Uint8Array.of(4, 1, record.length, ...record, 0);
    expect(() => decodeMembers(bytes)).toThrow(problem);
  }
});
