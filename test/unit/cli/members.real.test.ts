import { describe, expect, test } from "bun:test";
import type { MemberStatus } from "../../../src/client/kv-client.ts";
import { memberOf, World } from "./world.ts";

const [id2, id3, id4] = [2, 3, 4].map((number) => `00000000000000a${number}`) as [string, string, string];

/** Makes a cluster of three voters, and a learner at port 5004 that lacks `lag` entries. */
function worldWithLearner(lag: number | undefined): World {
  const world = new World();
  world.client.memberList.push(memberOf(4, "learner", lag));
  return world;
}

describe("member list", () => {
  test("is a table", async () => {
    const world = worldWithLearner(1200);
    const answers = (nodeId, version) => ({ address: "", reachable: true, nodeId, version });
    world.client.nodes = [answers("00000000000000a1", "0.16.0"), answers("00000000000000a2", undefined)];
    const { members } = JSON.parse((await world.run("member", "list", "-o", "json")).out);
    expect(members.map(({ version }) => version)).toEqual(["0.16.0", undefined, undefined, undefined]);
    world.stdout.isTerminal = true;
    expect(await world.run("member", "list")).toEqual({
      status: 0,
      out: [
        "ID                ADDRESS         ROLE     MATCH  LAG   VERSION",
        "00000000000000a1  127.0.0.1:5001  voter    5000   0     0.16.0",
        "00000000000000a2  127.0.0.1:5002  voter    5000   0     -",
        "00000000000000a3  127.0.0.1:5003  voter    5000   0     -",
        "00000000000000a4  127.0.0.1:5004  learner  3800   1200  -",
        "",
        "ROLE: whether the member votes, or only receives the data. MATCH: the last log",
        "entry on its disk. LAG: how many entries it lacks.",
        "",
      ].join("\n"),
      err: "",
    });
    const { out } = await worldWithLearner(undefined).run("member", "list");
    expect(out).toContain("127.0.0.1:5004  learner  -      -    -\n");
  });

  test("names a member that does not answer", async () => {
    const world = worldWithLearner(0);
    Object.assign(world.client.memberList[1]!, { isActive: false });
    expect((await world.run("member", "list")).out).toContain(
      "\n127.0.0.1:5002 does not answer the leader.\n",
    );
  });

  test("is JSON with -o json", async () => {
    const world = new World();
    world.client.memberList.splice(1);
    expect((await world.run("member", "list", "-o", "json")).out).toBe(
      '{"clusterId":"00000000000000c1","leader":"127.0.0.1:5001","leaderId":"00000000000000a1","removed":[],' +
        '"members":[{"nodeId":"00000000000000a1","address":"127.0.0.1:5001","role":"voter","match":5000,"lag":0,"active":true}]}\n',
    );
    world.client.leader = "";
    expect((await world.run("member", "list", "-o", "json")).out).toContain('"leader":null');
  });
});

/** The node in a request to the leader, when the user named it by its id, or by its address. */
const byId = (nodeId: string) => ({ nodeId, address: "" });
const byAddress = (number: number) => ({
  nodeId: `00000000000000a${number}`,
  address: `127.0.0.1:500${number}`,
});

describe("member add", () => {
  test.each(["localhost:5004", "[::ffff:127.0.0.1]:5004"])(
    "finds a member under another name of its address: %s",
    async (name) => {
      const { status, out } = await worldWithLearner(0).run("member", "add", name);
      expect({ status, out }).toEqual({ status: 0, out: `127.0.0.1:5004 is a voter now (${id4})\n` });
    },
  );

  test("waits until the learner has caught up, shows the progress, and makes it a voter", async () => {
    const world = worldWithLearner(4000);
    world.stderr.isTerminal = true;
    let asked = 0;
    world.client.beforeMembers = () => {
      const lag = [4000, 2500, 900, 20][asked++]!;
      world.client.memberList[3] = memberOf(4, "learner", lag);
    };
    const { status, out, err } = await world.run("member", "add", "127.0.0.1:5004");
    expect({ status, out }).toEqual({ status: 0, out: `127.0.0.1:5004 is a voter now (${id4})\n` });
    expect(err).toContain("\r\x1b[K127.0.0.1:5004: it lacks 4000 entries");
    expect(err).toEndWith("\r\x1b[K");
    // The first request finds out whether the change is possible. The second one is sent when the learner has caught up.
    const change = { promote: [byAddress(4)], replace: [] };
    expect(world.client.changes).toEqual([change, change]);
  });

  test("continues to wait when the leader says that the learner has not caught up", async () => {
    const world = worldWithLearner(20);
    let asked = 0;
    world.client.beforeChange = () => {
      world.client.memberList[3] = memberOf(4, "learner", ++asked === 1 ? 700 : 20);
    };
    world.client.beforeMembers = () => {
      world.client.memberList[3] = memberOf(4, "learner", 20);
    };
    expect((await world.run("member", "add", id4)).status).toBe(0);
    expect(asked).toBe(2);
  });

  test("waits for a server that has not joined yet", async () => {
    const world = new World();
    let asked = 0;
    world.client.beforeMembers = () => {
      if (++asked === 3) world.client.memberList.push(memberOf(4, "learner", 0));
    };
    expect((await world.run("member", "add", "127.0.0.1:5004")).status).toBe(0);
  });

  test("changes nothing for a voter, with status 0", async () => {
    const world = new World();
    expect(await world.run("member", "add", "127.0.0.1:5002")).toEqual({
      status: 0,
      out: "",
      err: `kvraft: 127.0.0.1:5002 is a voter already (${id2})\n`,
    });
    expect(await world.run("member", "add", "127.0.0.1:5002", "-o", "json")).toMatchObject({
      status: 0,
      out: '{"promoted":[],"removed":[]}\n',
    });
    expect(world.client.memberList.map(({ role }) => role)).toEqual(["voter", "voter", "voter"]);
  });

  test("refuses a removed server, and an address of two members", async () => {
    const world = new World();
    world.client.removed = [{ nodeId: id4, address: "127.0.0.1:5004" }];
    expect(await world.run("member", "add", "127.0.0.1:5004")).toEqual({
      status: 2,
      out: "",
      err:
        `kvraft: Cannot make a voter of 127.0.0.1:5004 (${id4}): it was removed from the cluster; move its directory aside and start ` +
        "it with --join\n",
    });
    world.client.memberList.push({ ...memberOf(5, "learner", 0), address: "127.0.0.1:5003" });
    expect((await world.run("member", "add", "127.0.0.1:5003")).err).toContain("use the id instead");
  });
});

describe("member promote", () => {
  test("makes a learner a voter at once, by id or address, or fails", async () => {
    for (const name of [id4.toUpperCase(), "127.0.0.1:5004"])
      expect(await worldWithLearner(7).run("member", "promote", name)).toMatchObject({
        status: 0,
        out: `127.0.0.1:5004 is a voter now (${id4})\n`,
      });
    expect(await worldWithLearner(700).run("member", "promote", id4)).toEqual({
      status: 2,
      out: "",
      err: "kvraft: 127.0.0.1:5004: it lacks 700 entries\n",
    });
  });

  test("lists the members when the server is not one of them", async () => {
    expect(await new World().run("member", "promote", "127.0.0.1:5004")).toEqual({
      status: 2,
      out: "",
      err:
        "kvraft: Cannot promote 127.0.0.1:5004: it is not a member of cluster 00000000000000c1 (members: 127.0.0.1:5001, " +
        "127.0.0.1:5002, 127.0.0.1:5003); to add a new server, start it with an empty data directory: " +
        "kvraft server CONFIG --join 127.0.0.1:5001\n",
    });
  });
});

describe("member remove", () => {
  test("removes all nodes in one change, and names those that were removed before", async () => {
    const world = new World();
    expect(await world.run("member", "remove", id2, "127.0.0.1:5003", "127.0.0.1:5002")).toEqual({
      status: 0,
      out: `127.0.0.1:5002 is no longer a member (${id2})\n127.0.0.1:5003 is no longer a member (${id3})\n`,
      err: "",
    });
    expect(world.client.changes).toEqual([{ remove: [byId(id2), byAddress(3), byAddress(2)] }]);
    for (const name of [id2, "127.0.0.1:5002"])
      expect(await world.run("member", "remove", name, "-o", "json")).toEqual({
        status: 0,
        out: '{"promoted":[],"removed":[]}\n',
        err: `{"note":"127.0.0.1:5002 was removed already (${id2})"}\n`,
      });
  });

  test("removes nothing when one of the nodes never was a member", async () => {
    const world = new World();
    for (const wrong of ["a:1", "127.0.0.1:500", "00000000000000b2"])
      expect(await world.run("member", "remove", id2, wrong)).toMatchObject({
        status: 2,
        out: "",
        err: expect.stringContaining(
          `Cannot remove ${wrong}: cluster 00000000000000c1 has no member with this id`,
        ),
      });
    // The first half of an id does not name a node.
    expect((await world.run("member", "remove", id2.slice(0, 8))).status).toBe(2);
    expect(world.client.changes).toEqual([]);
  });

  test("refuses an address that two members have", async () => {
    const world = new World();
    world.client.memberList.push({ ...memberOf(4, "learner", 0), address: "127.0.0.1:5003" });
    expect(await world.run("member", "remove", "127.0.0.1:5003")).toMatchObject({
      status: 2,
      err:
        `kvraft: Cannot choose a member by the address 127.0.0.1:5003: 2 members have it: ${id3} (voter), ${id4} (learner); ` +
        "use the id instead\n",
    });
  });

  test("removes nothing when the member has moved to another address meanwhile", async () => {
    const world = new World();
    world.client.beforeChange = () => {
      const [one, two, three] = world.client.memberList as [MemberStatus, MemberStatus, MemberStatus];
      world.client.memberList = [one, { ...two, address: three.address }, { ...three, address: two.address }];
    };
    const { status, err } = await world.run("member", "remove", "127.0.0.1:5003");
    expect({ status, err }).toEqual({
      status: 2,
      err:
        `kvraft: Cannot change the members: node ${id3} is at 127.0.0.1:5002 now, not at 127.0.0.1:5003; look at ` +
        '"kvraft member list"\n',
    });
    expect(world.client.memberList.length).toBe(3);
  });
});

describe("member replace", () => {
  test("promotes and removes in one change, and may be run again", async () => {
    const world = worldWithLearner(5);
    expect(await world.run("member", "replace", "127.0.0.1:5003=127.0.0.1:5004")).toEqual({
      status: 0,
      out: `127.0.0.1:5004 is a voter now (${id4})\n127.0.0.1:5003 is no longer a member (${id3})\n`,
      err: "",
    });
    expect(world.client.changes).toEqual([
      { promote: [], replace: [{ old: byAddress(3), new: byAddress(4) }] },
    ]);
    for (const pair of ["127.0.0.1:5003=127.0.0.1:5004", `${id3}=${id4}`])
      expect(await world.run("member", "replace", pair)).toEqual({
        status: 0,
        out: "",
        err: `kvraft: 127.0.0.1:5004 is a voter already (${id4})\nkvraft: 127.0.0.1:5003 was removed already (${id3})\n`,
      });
    expect(world.client.memberList.length).toBe(3);
  });

  test("refuses every other pair at once with the reason, and changes nothing", async () => {
    const cases: readonly (readonly [string, string])[] = [
      // NEW is a voter, so three voters would become two.
      ["127.0.0.1:5003=127.0.0.1:5002", "is a voter already, so that there would be one voter fewer"],
      // OLD is mistyped, so three voters would become four.
      [
        "127.0.0.1:5033=127.0.0.1:5004",
        "has no member with this id, address or name, and has not removed one recently",
      ],
      [
        "00000000000000b3=127.0.0.1:5004",
        "has no member with this id, address or name, and has not removed one recently",
      ],
      [
        "elsewhere:5003=127.0.0.1:5004",
        "has no member with this id, address or name, and has not removed one recently",
      ],
      ["127.0.0.1:5003=127.0.0.1:5003", "OLD and NEW are the same node"],
      [`${id3}=127.0.0.1:5003`, "OLD and NEW are the same node"],
      ["127.0.0.1:5004=127.0.0.1:5003", "so OLD and NEW may be the wrong way round"],
      [`${id3.slice(0, 8)}=${id4}`, "wanted a node id (16 hexadecimal digits), a host:port or a name"],
    ];
    for (const [pair, why] of cases) {
      const world = worldWithLearner(4000);
      expect(await world.run("member", "replace", pair)).toMatchObject({
        status: 2,
        out: "",
        err: expect.stringContaining(why),
      });
      expect(world.client.memberList.length).toBe(4);
      expect(world.client.memberList.filter(({ role }) => role === "voter").length).toBe(3);
    }
  });

  test("takes several pairs only when each node stands in one of them", async () => {
    const world = () => {
      const made = worldWithLearner(0);
      made.client.memberList.push(memberOf(5, "learner", 0));
      return made;
    };
    const [two, three, four, five] = [2, 3, 4, 5].map((number) => `127.0.0.1:500${number}`);
    for (const [pairs, why] of [
      [[`${two}=${four}`, `${three}=${four}`], "is named twice"],
      [[`${two}=${four}`, `${two}=${five}`], "is named twice"],
      [[`${two}=${four}`, `${four}=${five}`], "is named both as one that comes and as one that goes"],
      [[`${two}=${four}`, `${three}=127.0.0.1:5001`], "is a voter already"],
    ] as const) {
      const made = world();
      expect(await made.run("member", "replace", ...pairs)).toMatchObject({
        status: 2,
        err: expect.stringContaining(why),
      });
      expect(made.client.memberList.filter(({ role }) => role === "voter").length).toBe(3);
    }
    const made = world();
    expect((await made.run("member", "replace", `${two}=${four}`)).status).toBe(0);
    // The first pair was replaced before, and the second pair is given twice.
    const again = await made.run(
      "member",
      "replace",
      `${two}=${four}`,
      `${three}=${five}`,
      `${three}=${five}`,
    );
    expect(again.status).toBe(0);
    expect(again.out).toBe(
      `${five} is a voter now (00000000000000a5)\n${three} is no longer a member (${id3})\n`,
    );
  });

  test("needs ids when a server that lost its directory has the same address as its old node", async () => {
    const world = new World();
    world.client.memberList.push({ ...memberOf(4, "learner", 0), address: "127.0.0.1:5003" });
    expect(await world.run("member", "replace", "127.0.0.1:5003=127.0.0.1:5003")).toMatchObject({
      status: 2,
      err: expect.stringContaining(`${id3} (voter), ${id4} (learner); use the id instead`),
    });
    expect((await world.run("member", "replace", `${id3}=${id4}`)).status).toBe(0);
    expect(world.client.memberList.map(({ nodeId }) => nodeId)).toEqual(["00000000000000a1", id2, id4]);
  });
});

describe("leader transfer", () => {
  test("prints the address of the new leader", async () => {
    const world = new World();
    expect(await world.run("leader", "transfer")).toEqual({ status: 0, out: "127.0.0.1:5002\n", err: "" });
    expect(await world.run("leader", "transfer", id3, "-o", "json")).toEqual({
      status: 0,
      out: `{"leader":"127.0.0.1:5003","nodeId":"${id3}"}\n`,
      err: "",
    });
    expect(await world.run("leader", "transfer", "127.0.0.1:5003")).toEqual({
      status: 0,
      out: "127.0.0.1:5003\n",
      err: `kvraft: 127.0.0.1:5003 is the leader already (${id3})\n`,
    });
    expect((await world.run("leader", "transfer", "a:1")).status).toBe(2);
  });

  test("ends with status 1 when another node than the named one becomes the leader", async () => {
    const world = new World();
    world.client.transferLeadership = async () => {
      world.client.leader = "127.0.0.1:5002";
    };
    expect(await world.run("leader", "transfer", id3)).toMatchObject({ status: 1, out: "127.0.0.1:5002\n" });
  });
});

test("server --join needs an address, which may be its own", async () => {
  const world = new World();
  world.files.set("n.yml", new TextEncoder().encode("me: 0\nservers: [{ip: 127.0.0.1, port: 5004}]\n"));
  const run = (join: string) => world.run("server", "n.yml", "--check-config", "--join", join);
  expect((await run("127.0.0.1:5001")).status).toBe(0);
  expect(await run("5001")).toMatchObject({
    status: 2,
    err: expect.stringContaining('kvraft: --join is "5001", must be the host:port of a member\n'),
  });
  expect((await run("127.0.0.1:5004")).status).toBe(0);
});

describe("a member with a name", () => {
  function worldOfNames(): World {
    const world = worldWithLearner(7);
    const names = ["alpha", "beta", "gamma", "delta"];
    world.client.memberList = world.client.memberList.map((member, at) => ({ ...member, name: names[at]! }));
    return world;
  }

  test("is listed with it", async () => {
    const lines = (await worldOfNames().run("member", "list")).out.split("\n");
    expect(lines[0]).toBe("ID                ADDRESS         ROLE     MATCH  LAG  NAME   VERSION");
    expect(lines[4]).toBe("00000000000000a4  127.0.0.1:5004  learner  4993   7    delta  -");
  });

  test("is replaced by its name, also when that was done before", async () => {
    const world = worldOfNames();
    expect(await world.run("member", "replace", "Beta=delta")).toEqual({
      status: 0,
      out:
        `delta at 127.0.0.1:5004 is a voter now (${id4})\n` +
        `beta at 127.0.0.1:5002 is no longer a member (${id2})\n`,
      err: "",
    });
    const { status, err } = await world.run("member", "replace", "beta=delta");
    expect([status, err]).toEqual([
      0,
      `kvraft: delta at 127.0.0.1:5004 is a voter already (${id4})\n` +
        `kvraft: beta at 127.0.0.1:5002 was removed already (${id2})\n`,
    ]);
  });

  test("is named by its id when another one has its name, too", async () => {
    const world = worldOfNames();
    world.client.memberList[3] = { ...world.client.memberList[3]!, name: "beta" };
    const { status, err } = await world.run("member", "replace", "beta=beta");
    expect([status, err]).toEqual([
      2,
      `kvraft: Cannot choose a member by the name beta: 2 members have it: ${id2} (voter), ${id4} (learner); use the id instead\n`,
    ]);
    expect((await world.run("member", "replace", `${id2}=${id4}`)).status).toBe(0);
  });
});

test.each([
  ["member", "remove"],
  ["lease", "revoke"],
  ["cert", "revoke"],
  ["user", "delete"],
  ["role", "delete"],
])("%s rm and del suggest %s, and not the command that adds", async (group, verb) => {
  for (const word of ["rm", "del"])
    expect((await new World().run(group, word, "x")).err).toContain(`did you mean "${group} ${verb}"?`);
});
