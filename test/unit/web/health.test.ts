import { expect, test } from "bun:test";
import { nodeHealthOf } from "../../../web/cluster/health.ts";

test("a member that is behind is not healthy, also while the leader does not know its lag", () => {
  const node = { address: "b:1", reachable: true, leader: "a:1" };
  const status = { self: "", nodes: [node] };
  expect(nodeHealthOf(status, node).text).toBe("Healthy");
  expect(nodeHealthOf(status, { ...node, behind: "It has not caught up" }).text).toBe("Catching up");
});
