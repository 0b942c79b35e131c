import { expect, test } from "bun:test";
import { tellOutdatedFiles } from "../../../src/cli/member/outdated-files.ts";

/** Returns the members that are told to change their files, which have these lists. */
async function toldOf(...lists) {
  const members = ["localhost:1", "127.0.0.1:2"].map((address) => ({ nodeId: address, address }));
  const nodes = members.map((member, at) => ({
    ...member,
    reachable: true,
    role: at === 0 ? "leader" : "follower",
    configuration: { servers: lists[at], dataDir: "data" },
  }));
  const texts = [];
  await tellOutdatedFiles(
    { stderr: { write: (text) => texts.push(text) } },
    { members: () => ({ members, removed: [] }), status: () => nodes },
  );
  return texts.join().match(/(?<=^ {2})\S+(?=:$)/gm) ?? [];
}

test.each(["127.0.0.1:1 127.0.0.1:2", "127.0.0.1:2 localhost:1"])(
  "the list %s is outdated beside another spelling or order, because a restore would never form",
  async (list) => {
    expect(await toldOf("localhost:1 127.0.0.1:2", list)).toEqual(["127.0.0.1:2"]);
    expect(await toldOf(list, list)).toEqual([]);
  },
);
