// Goal: no flag of etcd guards less than it does in etcd.
import { afterAll, expect, test } from "bun:test";
import { once } from "node:events";
import { connect } from "node:http2";
import { kvraft } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { clientOf, serve } from "../recovery/members.ts";
import { planMembers } from "./as-etcd.ts";
import { BytesClient, GrpcClient, pathOf } from "./clients.ts";

afterAll(cleanUp);

const root = { user: "root", password: "secret" };
const range = async (url, headers = {}) =>
  (await fetch(`${url}/v3/kv/range`, { method: "POST", body: '{"key": "YQ=="}', headers })).status;

test.each([false, true])(
  "a URL for HTTP serves no gRPC and no native client (gateway: %p)",
  async (gateway) => {
    const [[member], address] = [planMembers(["a"]), `127.0.0.1:${freePorts(1)[0]}`];
    await using _ = await serve([member], {
      "listen-client-http-urls": `http://${address}`,
      "enable-grpc-gateway": gateway,
    });
    expect((await fetch(`http://${address}/health`)).status).toBe(200);
    expect(await range(`http://${address}`)).toBe(gateway ? 200 : 404);
    using grpc = new BytesClient(address);
    expect((await grpc.call(pathOf("Status"), [[]])).code).toBe(14);
    expect((await kvraft(["-e", address, "--timeout", "1s", "put", "a", "1"])).code).toBe(3);
    expect((await kvraft(["-e", member.address, "get", "a"])).code).toBe(1);
  },
);

test("--host-whitelist refuses HTTP requests for other hosts, but no gRPC", async () => {
  const [member] = planMembers(["a"]);
  await using _ = await serve([member], { "host-whitelist": "db1,::1" });
  const statuses = ["DB1:2379", "[::1]:2379", "db1.example", member.address].map((host) =>
    range(member.url, { host }),
  );
  expect(await Promise.all(statuses)).toEqual([200, 200, 421, 421]);
  const session = connect(member.url);
  for (const [host, status] of [
    ["db1", 200],
    ["other", 421],
  ]) {
    const [headers] = await once(
      session.request({ ":path": "/metrics", ":authority": host }).end().resume(),
      "response",
    );
    expect(headers[":status"]).toBe(status);
  }
  session.close();
  using grpc = new GrpcClient(member.address);
  await grpc.call("Put", { key: "a" });
});

test("tokens have the lifetime of the flag on every protocol, and end when users are turned off", async () => {
  const [member] = planMembers(["a"]);
  await using _ = await serve([member], { "auth-token-ttl": 600 });
  await using admin = clientOf([member], root);
  await admin.users.add(root.user, root.password);
  await admin.users.grant(root.user, "admin");
  await admin.auth.enable();
  const own = await admin.auth.login(root.user, root.password);
  expect(own.lifeMs).toBe(600_000);
  using grpc = new GrpcClient(member.address);
  const logIn = async () =>
    (await grpc.call("Authenticate", { name: root.user, password: root.password })).token;
  const tokens = [own.token, await logIn()];
  const statuses = () => Promise.all(tokens.map((authorization) => range(member.url, { authorization })));
  await using connected = clientOf([member], { token: own.token });
  await connected.put("a", "1");
  expect(await statuses()).toEqual([200, 200]);
  await admin.auth.disable();
  await admin.auth.enable();
  tokens.push(await logIn());
  expect(await statuses()).toEqual([401, 401, 200]);
  expect(await connected.get("a").catch(({ code }) => code)).toBe("ErrUnauthenticated");
  expect(await admin.get("a")).toBe("1");
});
