import { expect, spyOn, test } from "bun:test";
import { clientEndsOf, KVClient } from "../../../src/client/kv-client.ts";
import { defaultLimits } from "../../../src/config/defaults.ts";
import { fromHex, toHex } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import { ClientEnd } from "../../../src/rpc/client-end.ts";
import { method } from "../../../src/rpc/method.ts";
import { decodeRequestHead } from "../../../src/rpc/request.ts";
import { World } from "../../support/simulated/world.ts";
import { expectRecorded, hexOfText, jsonIn, partsOf } from "./recorded.ts";

// Lets clients and servers make each administrative call, and compares what they send and answer with bytes.txt. Every
// release sends these bytes, so a line may be added, and none may change.

/** Notes the calls of all connections. */
class Tap {
  readonly lines: string[] = [];
  readonly #names = new Map<string, string>();
  #calls: { number: number; sent: string; body?: Uint8Array }[] = [];
  readonly #spy;

  constructor() {
    const { request } = ClientEnd.prototype;
    const note = (call) => {
      const writer = new ByteWriter();
      call.write(writer);
      const reader = new ByteReader(writer.view());
      decodeRequestHead(reader);
      return this.#calls[this.#calls.push({ number: call.method, sent: toHex(reader.rest()) }) - 1]!;
    };
    this.#spy = spyOn(ClientEnd.prototype, "request").mockImplementation(function (call) {
      if (call.method !== method.form) {
        const noted = note(call);
        const { resolve } = call;
        call.resolve = (result) => {
          if (result.ok) noted.body = result.body.slice();
          call.resolve = resolve;
          call.resolve(result);
        };
      }
      request.call(this, call);
    });
  }

  name(id: string, name: string): void {
    this.#names.set(id, name);
  }

  /**
   * Records the first call of a method that `run` gets an answer to. The parts of the bytes that match `varying` depend on
   * chance or on time, and are shown as "..".
   */
  async record(title: string, number: number, run: () => Promise<unknown>, varying?: RegExp, isWanted?) {
    this.#calls = [];
    await run();
    this.add(title, number, varying, isWanted);
  }

  /** Records another call of the last run. */
  add(title: string, number: number, varying?: RegExp, isWanted = (_: string) => true): void {
    const call = this.#calls.find(
      (each) => each.number === number && each.body?.[0] === 0 && isWanted(each.sent),
    );
    expect(call, title).toBeDefined();
    const { payload } = partsOf(call!.body!);
    const line = `${call!.sent} -> ${jsonIn(payload!) === undefined ? toHex(payload!) : "JSON"}`;
    const named = [...this.#names].reduce((text, [id, name]) => text.replaceAll(id, `<${name}>`), line);
    if (varying !== undefined) expect(named.search(varying), named).toBeGreaterThan(-1);
    this.lines.push(
      `${title.padEnd(26)}${`${number}`.padEnd(4)}${varying ? named.replace(varying, "..") : named}`,
    );
  }

  [Symbol.dispose](): void {
    this.#spy.mockRestore();
  }
}

test("each call and its answer have the recorded bytes", async () => {
  using tap = new Tap();
  const world = new World(1);
  const first = world.machines[0]!;
  const limits = {
    ...defaultLimits,
    memtableBytes: 4096,
    segmentBytes: 8192,
    logTailEntries: 1,
    logTailBytes: 1,
  };
  first.level = 9;
  first.start({ limits });
  const client = world.client();
  const record = (title: string, number: number, run: () => Promise<unknown>, ...rest) =>
    tap.record(title, number, () => world.wait(run()), ...rest);
  await world.wait(client.put("app/a", "1"));
  const { clusterId, nodeId } = first.server!.services.member!;
  tap.name(clusterId, "cluster");
  tap.name(nodeId, "first");

  const [raw] = clientEndsOf([first.address], world);
  const ask = (number: number, hex = "") =>
    world.wait(raw!.call(number, (body) => body.raw(fromHex(`0488270000${hex}`)!), 5000));
  await tap.record("isLeader", method.isLeader, () => ask(method.isLeader));
  await record("status", method.status, () => client.status());
  await record("scrub", method.scrub, () => client.scrub());
  await record("formCluster", method.formCluster, () => client.allowFormation());
  await record("finalizeUpgrade", method.finalizeUpgrade, () => client.finalizeUpgrade(9));
  await record("members", method.members, () => client.members());
  await record("revisionBefore", method.revisionBefore, () => client.revisionBefore(0));
  await record(
    "usage",
    method.usage,
    () => client.usage({ prefix: "ap", depth: 2 }),
    /(?<=-> )([89a-f].)*../,
  );
  await record("users", method.users, () => client.users.list());
  await record(
    "hashPassword",
    method.hashPassword,
    () => client.users.add("root", "secret"),
    /(?<=-> ..24).*/,
  );
  await world.wait(client.users.grant("root", "admin"));
  await world.wait(client.auth.enable());
  await world.run(200);
  const login = { env: world, user: "root", password: "secret" };
  const root = new KVClient(clientEndsOf([first.address], world), login);
  await record("login", method.login, () => root.auth.login("root", "secret"), /(?<=-> 04726f6f7440).{128}/);
  await world.wait(root.users.rotatePassword("root", "the next secret"));
  await record("passwordUses", method.passwordUses, () => root.users.olderPassword("root"), /(?<=-> 01).+/);
  // The simulated network has no TLS, so only the authorizer is told that the server is secure.
  const { authorizer } = first.server!.services.member!;
  authorizer.isSecure = true;
  await record("revokeTokens", method.revokeTokens, () => root.auth.revokeTokens());
  authorizer.isSecure = false;
  await world.wait(root.auth.disable());

  await record("requestBackup", method.requestBackup, () => client.requestedBackup(false));

  const save = async () => Array.fromAsync(await client.snapshot({ fresh: true }));
  // The index, the term and the size of a snapshot, and its rows, depend on the entries that the leader has made by itself.
  await record(
    "openSnapshot",
    method.openSnapshot,
    save,
    /(?<=-> 0101)....(?=02)|(?<=-> 0101....02).*(?=09$)/g,
  );
  await record("readSnapshot", method.readSnapshot, save, /(?<=-> 00).+/);
  await record("readSnapshot, last", method.readSnapshot, save, /(?<=-> 0100).{10}$/, (sent) =>
    sent.endsWith("01"),
  );

  for (let count = 0; count < 60; count++) await world.wait(client.put(`key ${count}`, "x".repeat(1000)));
  const second = world.add();
  second.level = 9;
  const idOf = (machine) => machine.server.services.member?.nodeId;
  await tap.record("join", method.join, async () => {
    second.join(first);
    const isInstalled = () => second.lines.some((line) => line.startsWith("Installed the state"));
    await world.until(isInstalled, "the learner has the state");
    tap.name(idOf(second), "second");
  });
  tap.add("openSnapshot of a member", method.openSnapshot, /(?<=-> 0104).+(?=09..$)/);
  tap.add("readSnapshot of a member", method.readSnapshot, /(?<=-> 00).+/);
  await world.run(1000);
  await record("activity", method.activity, () => client.activity());
  await record(
    "status with the load",
    method.status,
    () => client.activity(),
    undefined,
    (sent) => sent !== "",
  );
  const promote = [{ nodeId: idOf(second), address: "sim:7002" }];
  await record("changeMembers", method.changeMembers, () => client.changeMembers({ promote }));
  await record("transferLeader", method.transferLeader, () => client.transferLeadership(nodeId));

  const third = world.add();
  third.level = 9;
  const rejoin = { perDay: 3 };
  await tap.record("join with rejoin", method.join, async () => {
    third.start({ me: 0, servers: [third.address, first.address], rejoin }, first.address);
    await world.until(() => idOf(third) !== undefined, "the server has joined");
    tap.name(idOf(third), "third");
  });
  await world.run(1000);
  const asker = `${idOf(third)}08${hexOfText("sim:7003")}0009000000${idOf(third)}0300`;
  await tap.record("permit", method.approval, () => ask(method.approval, asker));

  const site = world.add();
  site.level = 9;
  const standby = { of: "kvraft://sim:7001", kind: "kvraft", servers: [first.address] };
  const operator = new KVClient(clientEndsOf([site.address], world), { env: world });
  const is = (type: string) => (sent: string) => sent.startsWith(type);
  await tap.record(
    "feed",
    method.feed,
    async () => {
      site.start({ me: 0, servers: [site.address], standby });
      await world.wait(operator.get("app/a", { timeoutMs: 15_000 }));
      tap.name(site.server!.services.member!.clusterId, "standby");
    },
    /^([89a-f].)*..|(?<=-> <cluster>0901).*/g,
  );
  const { standby: control } = operator;
  await record("standby, plan", method.standby, () => control.plan(), undefined, is("00"));
  await record("standby, abort", method.standby, () => control.abort(), undefined, is("02"));
  await record("standby, compare", method.standby, () => control.verify(), undefined, is("04"));
  await record("standby, describe", method.standby, () => control.plan(), /(?<=<cluster>0{14}).+/, is("05"));
  await world.wait(client.deleteRange({ prefix: "key " }));
  await world.wait(operator.get("app/a"));
  await record("standby, page", method.standby, () => control.verify(), undefined, is("08"));
  await record("standby, promote", method.standby, () => control.promote(), undefined, is("01"));
  tap.add("standby, fence", method.standby, /(?<=^06).{16}|(?<=-> <cluster>).+/g, is("06"));
  await record("standby, detach", method.standby, () => control.detach({ force: true }), undefined, is("03"));
  await world.stop();
  await expectRecorded("bytes.txt", ["call, method, arguments -> payload of the answer", ...tap.lines]);
});
