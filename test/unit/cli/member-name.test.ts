import { expect, test } from "bun:test";
import { findNode } from "../../../src/cli/member/name.ts";

const list = {
  members: [
    { nodeId: "1", address: "db1:5001", name: "db3" },
    { nodeId: "2", address: "db2:5001" },
    { nodeId: "3", address: "db3:5001" },
    { nodeId: "4", address: "shared:5001" },
    { nodeId: "5", address: "shared:5002" },
  ],
  removed: [{ nodeId: "6", address: "db6:7000" }],
};

test("a host without a port names its only node, and the leader checks that address", () => {
  expect(findNode(list, "db2").reference).toEqual({ nodeId: "2", address: "db2:5001" });
  expect(findNode(list, "db6")).toMatchObject({ nodeId: "6", member: undefined });
  expect(findNode(list, "db7")).toBeUndefined();
  expect(() => findNode(list, "shared")).toThrow("2 members have it");
});

test("a server's name comes before another server's host", () => {
  expect(findNode(list, "db3").nodeId).toBe("1");
});
