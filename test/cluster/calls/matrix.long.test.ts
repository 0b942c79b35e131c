import { afterAll, expect, spyOn, test } from "bun:test";
import { fromHex } from "../../../src/lib/bytes.ts";
import { ClientEnd } from "../../../src/rpc/client-end.ts";
import { makeHello, noId } from "../../../src/rpc/hello.ts";
import { encodeRequestHead, isForwarded, isStale, mayForward } from "../../../src/rpc/request.ts";
import { Node } from "../../../src/server/node.ts";
import { Authorizer } from "../../../src/service/access/authorizer.ts";
import { minClusterLevel, minSupportedLevel, supportedLevel } from "../../../src/wire/feature-level.ts";
import { type Machine, World } from "../../support/simulated/world.ts";
import { UsersStage } from "../access/users-stage.ts";
import { expectRecorded, hexOfText, jsonIn, partsOf } from "./recorded.ts";

// Sends each administrative call, from each kind of sender, to a member in each state, and compares the outcomes with
// matrix.txt. Clients and members of every release rely on them. A new call adds rows; no other cell may change.

const text = (value: string) => `${value.length.toString(16).padStart(2, "0")}${hexOfText(value)}`;
const stranger = "00000000000000aa";
/** No cluster admits a server without an address. */
const join = `${stranger}${text("")}${text("")}0900${text("")}`;
const rejoin = `${stranger}${text("sim:9")}${text("")}0900${text("")}${text("")}${noId}0100`;

/** The name, the method, the arguments, and options of the head. None changes the cluster. */
const requests: [string, number, string, number?][] = [
  ["isLeader", 4, ""],
  ["status", 5, ""],
  ["status, load", 5, "01"],
  ["members", 6, ""],
  ["members, more bytes", 6, "01"],
  ["changeMembers", 7, `0001${stranger}0000`],
  ["changeMembers, cut", 7, "00"],
  ["transferLeader", 8, stranger],
  ["transferLeader, more bytes", 8, `${stranger}00`],
  ["openSnapshot", 9, "00"],
  ["readSnapshot", 10, "7f00"],
  ["readSnapshot, scale 9", 10, "7f0009"],
  ["join", 11, rejoin],
  ["join, no address", 11, join],
  ["login", 50, `01${text("no token")}`],
  ["login, cut", 50, ""],
  ["hashPassword", 51, text("secret")],
  ["changeOwnPassword", 62, text("wrong") + text("next")],
  ["revokeTokens", 64, ""],
  ["users", 52, ""],
  ["users, stale", 52, "", isStale],
  ["permit", 53, rejoin],
  ["permit, no rejoin", 53, join],
  ["formCluster", 54, ""],
  ["scrub", 55, ""],
  ["revisionBefore", 56, "00"],
  ["revisionBefore, too long", 56, "ffffffff7f"],
  ["activity", 57, ""],
  ["activity, more bytes", 57, "00"],
  ["usage", 58, "0001"],
  ["standby, plan", 59, "00"],
  ["standby, abort", 59, "02"],
  ["standby, describe", 59, "05"],
  ["standby, unknown", 59, "7f"],
  ["feed", 60, `010100${stranger}${text("sim:9")}00`],
  ["finalizeUpgrade, level 7", 61, "07"],
  ["finalizeUpgrade, level 99", 61, "63"],
  ["memberStatuses", 63, ""],
  ["closeAttempts, other term", 65, "7f01"],
  ["figures", 66, ""],
  ["clusterStatus", 67, ""],
  ["requestBackup, only asked", 68, "00"],
  ["passwordUses, no rotation", 69, `00${text("nobody")}`],
  ["passwordUses of one member", 69, "017f01"],
  ["servers", 12, ""],
  ["unknown", 99, ""],
];

const asClient = { role: "client", purpose: "client" };
/** A name with ">" lets the member forward the request. Without a hello, another member sends it. */
const senders = {
  anon: { hello: asClient },
  "anon>": { hello: asClient, options: mayForward },
  user: { hello: asClient, user: "ann" },
  "user>": { hello: asClient, user: "ann", options: mayForward },
  admin: { hello: asClient, user: "root" },
  "admin>": { hello: asClient, user: "root", options: mayForward },
  noLevel: { hello: { ...asClient, level: undefined } },
  member: {},
  forAnon: { options: isForwarded },
  forUser: { options: isForwarded, forwarded: "ann" },
  forAdmin: { options: isForwarded, forwarded: "root" },
  joiner: { hello: { role: "peer", purpose: "join" } },
};

const audits = spyOn(Authorizer.prototype, "record");
/** The nodes by their services. A server does not show its node. */
const nodes = new Map<unknown, Node>();
const { iterationBegins } = Node.prototype;
const turns = spyOn(Node.prototype, "iterationBegins").mockImplementation(function (this: Node) {
  nodes.set(this.services, this);
  iterationBegins.call(this);
});
afterAll(() => {
  audits.mockRestore();
  turns.mockRestore();
});

class Matrix {
  readonly lines: string[] = [];
  readonly #outcomes = new Map<string, string>();

  get legend(): string[] {
    return [...this.#outcomes].map(([cell, outcome]) => cell.padEnd(10) + outcome).sort();
  }

  async add(state: string, machine: Machine): Promise<void> {
    // The last state has cost some members their connections.
    await machine.world.run(1000);
    const columns = [];
    for (const sender of Object.values(senders)) columns.push(await this.#column(machine, sender));
    const row = (name: string, cells: string[]) =>
      name.padEnd(28) + cells.map((cell) => cell.padEnd(9)).join("");
    this.lines.push("", `# ${state}`, row("", Object.keys(senders)));
    for (const [at, [name]] of requests.entries())
      this.lines.push(
        row(
          name,
          columns.map((column) => column[at]),
        ),
      );
  }

  async #column(
    { world, address, server }: Machine,
    { hello, options = 0, user, forwarded },
  ): Promise<string[]> {
    const { member } = server!.services;
    const other = world.machines.find(
      (each) => each.isRunning && each.server !== server && each !== world.leader,
    );
    const peers = nodes.get(other?.server?.services.member)?.replica.peers;
    const { principal, generation } = member?.users.byName.get(forwarded) ?? {};
    const cells: string[] = [];
    for (const [, number, hex, more = 0] of requests) {
      const level = supportedLevel;
      const end =
        hello && new ClientEnd(world, address, makeHello({ clusterId: noId, nodeId: noId, level, ...hello }));
      if (end === undefined && member === undefined) return requests.map(() => "-");
      const ask = async (method: number, bytes: string, flags: number) => {
        const write = (body) => {
          encodeRequestHead(body, 2000, flags, principal, generation);
          body.raw(fromHex(bytes)!);
        };
        for (;;) {
          const result = await world.wait(
            end?.call(method, write, 5000) ?? peers.call(member!.nodeId, method, write, 5000),
          );
          // A member dials again after the previous request has cost it its connection.
          if (result.ok || result.wasSent) return result;
          await world.run(10);
        }
      };
      if (user !== undefined) await ask(50, `00${text(user)}${text(`secret of ${user}`)}`, 0);
      audits.mockClear();
      const result = await ask(number, hex, options | more);
      const audited = audits.mock.calls.map(
        ([, type, details]) => `; audit ${type} ${JSON.stringify(details)}`,
      );
      cells.push(this.#cell(result, audited.join("")));
      if (end !== undefined) await world.wait(end.close());
    }
    return cells;
  }

  #cell(result, audited: string): string {
    if (!result.ok) return "-";
    const { status, payload, refusal } = partsOf(result.body);
    const json = payload && jsonIn(payload);
    const kind = ["load", "nodeId", "isComplete", "total", "removed"].find(
      (key) => json?.[key] !== undefined,
    );
    const what = refusal
      ? `${refusal.retryable ? " (retryable)" : ""}${refusal.leader ? " (names the leader)" : ""}: ${refusal.text}`
      : json === undefined
        ? ""
        : `: JSON${kind ? ` with ${kind}` : ""}`;
    // Which machine leads, and the ids that it has drawn, are chance.
    const outcome = `${status}${what}${audited}`
      .replace(/sim:700\d/g, "ADDRESS")
      .replace(/\b(?!0{14})[0-9a-f]{16}\b/g, "ID");
    const kindOfStatus = {
      OK: "ok",
      ErrWrongLeader: "lead",
      ErrUnauthenticated: "auth",
      ErrPermission: "deny",
    };
    // The checksum keeps a cell's name the same when other outcomes are added.
    const sum = Bun.hash.crc32(outcome).toString(16).slice(-3);
    const cell = `${kindOfStatus[status] ?? (status === "NoKeyValue" ? "bad" : "err")}.${sum}`;
    expect(this.#outcomes.get(cell) ?? outcome).toBe(outcome);
    this.#outcomes.set(cell, outcome);
    return cell;
  }
}

async function withUsers(level: number): Promise<UsersStage> {
  const stage = new UsersStage(4);
  for (const machine of stage.world.machines) machine.level = Math.max(level, minSupportedLevel);
  await stage.start(level < minSupportedLevel ? { levelMax: level } : {});
  await stage.add("ann");
  await stage.world.run(500);
  return stage;
}

test("each call has the recorded outcome, for each sender and each state of the member", async () => {
  const matrix = new Matrix();
  const unformed = new World(3);
  unformed.machines[0]!.start();
  await matrix.add("a server that waits for its cluster", unformed.machines[0]!);
  await unformed.stop();

  const older = await withUsers(minClusterLevel);
  await matrix.add(`the leader at level ${minClusterLevel}`, older.world.leader!);
  await matrix.add(`a follower at level ${minClusterLevel}`, older.follower);
  await older.world.stop();

  const stage = await withUsers(supportedLevel);
  const { world, follower } = stage;
  await matrix.add("the leader", world.leader!);
  await matrix.add("a follower", follower);
  const { authorizer } = follower.server!.services.member!;
  // A real member is in this state only for a moment (access/new-member.test.ts).
  Object.defineProperty(authorizer, "isJoining", { value: true, configurable: true });
  await matrix.add("a follower that has just joined", follower);
  Reflect.deleteProperty(authorizer, "isJoining");

  await stage.change({ type: "disable" });
  await world.run(500);
  await matrix.add("the leader, without authentication", world.leader!);
  await matrix.add("a follower, without authentication", follower);
  await stage.change({ type: "enable" });
  await world.run(500);

  const others = world.machines.filter((machine) => machine !== follower && machine !== world.leader);
  for (const machine of [world.leader!, others[0]!]) machine.crash();
  await world.run(3000);
  await matrix.add("a member without a quorum", follower);
  await world.stop();
  const title = 'The outcomes of the cells below. At "-", the member closes the connection.';
  await expectRecorded("matrix.txt", [title, "", ...matrix.legend, ...matrix.lines]);
});
