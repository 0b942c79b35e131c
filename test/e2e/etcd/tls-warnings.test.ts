// Goal: TLS fails neither without a warning nor without a reason.
import { afterAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { Client, credentials } from "@grpc/grpc-js";
import { days, TestCa } from "../../support/certificates.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { serve } from "../recovery/members.ts";
import { planMembers } from "./as-etcd.ts";
import { pathOf } from "./clients.ts";

afterAll(cleanUp);

const same = (bytes) => bytes;

/** Returns "served", or what a new client of gRPC reads. Without `ca`, it uses no TLS. */
async function outcomeOf({ address }, ca, own = undefined) {
  const files = [ca, own?.key, own?.cert].map((path) => path && readFileSync(path));
  const client = new Client(address, ca ? credentials.createSsl(...files) : credentials.createInsecure(), {
    "grpc.use_local_subchannel_pool": 1,
    "grpc.enable_http_proxy": 0,
    "grpc.ssl_target_name_override": "localhost",
  });
  const error = await new Promise((done) =>
    client.makeUnaryRequest(pathOf("Status"), same, same, Buffer.of(), done),
  );
  client.close();
  return error?.details ?? "served";
}

async function flagsOf(root) {
  const { cert, key, ca } = await root.server(["127.0.0.1", "localhost"]);
  const both = Object.entries({ "cert-file": cert, "key-file": key, "trusted-ca-file": ca });
  const lists = { "client-crl-file": root.crl, "peer-crl-file": root.crl };
  return {
    ...Object.fromEntries([...both, ...both.map(([name, path]) => [`peer-${name}`, path])]),
    ...lists,
  };
}

test("with an expired revocation list, members and clients are served, and its entries still count", async () => {
  const root = await TestCa.makeRoot(temporaryDirectory());
  const [sound, stolen] = [await root.below("sound"), await root.below("stolen")];
  const [good, gone] = [await root.client("good"), await root.client("gone")];
  await root.revokeDuring(days(-9, -2), gone, { cert: stolen.ca });
  const members = planMembers(["a", "b"], { clients: "https", peers: "https" });
  await using servers = await serve(members, await flagsOf(root));
  const clients = [good, await sound.client("x"), gone, await stolen.client("x")];
  const revoked = expect.stringContaining("is revoked");
  expect(await Promise.all(clients.map((own) => outcomeOf(members[0], root.ca, own)))).toEqual([
    "served",
    "served",
    revoked,
    revoked,
  ]);
  expect(servers[0].log()).toMatch(/list of peerTls has expired at .* its entries still count/);

  const soon = days(-6, 1.5);
  await root.revokeDuring(soon);
  await servers[0].logs("A revocation list of tls expires at");
  const status = await kvraft([
    "status",
    "-e",
    members[0].address,
    "--cacert",
    good.ca,
    "--cert",
    good.cert,
    "--key",
    good.key,
  ]);
  expect(status.stdout).toContain("A revocation list of tls expires at");
  const tls = { ca: Bun.file(good.ca), cert: Bun.file(good.cert), key: Bun.file(good.key) };
  expect(await (await fetch(`${members[0].url}/metrics`, { tls })).text()).toContain(
    `kvraft_crl_expiry_timestamp_seconds{use="tls"} ${Math.floor(soon.notAfter / 1000)}\n`,
  );
});

test("the configuration check warns in the last third of the time of a revocation list", async () => {
  const root = await TestCa.make(temporaryDirectory());
  const [{ cert, key }, path] = [await root.server(), `${temporaryDirectory()}/c.yml`];
  const tls = { cert, key, clientCa: root.ca, crl: root.crl };
  await Bun.write(path, JSON.stringify({ me: 0, servers: [{ ip: "127.0.0.1", port: 1 }], tls }));
  for (const [validity, warning] of [
    [days(-1, 6), /^$/],
    [days(-1, 20_000), /^$/],
    [days(-5, 2), /list of tls expires at .* all certificates of its CA are refused/],
  ]) {
    await root.revokeDuring(validity);
    expect((await kvraft(["server", "--check-config", path])).stderr).toMatch(warning);
  }
});

test("a client of gRPC reads why it is refused, until its host has been told 20 times", async () => {
  const [root, other] = [await TestCa.make(temporaryDirectory()), await TestCa.make(temporaryDirectory())];
  const [member] = planMembers(["a"], { clients: "https" });
  await using _ = await serve([member], { ...(await flagsOf(root)), "client-cert-allowed-hostname": "app" });
  for (const [own, words] of [
    [undefined, "none was shown"],
    [await other.server(["app"]), "not signed by a trusted CA"],
    [await root.server(["app"], days(-9, -2)), "has expired"],
    [await root.server(["stranger"]), "for no allowed host"],
    [await root.server(["app"]), "served"],
  ])
    expect(await outcomeOf(member, root.ca, own)).toContain(words);
  for (const outcome of await Promise.all(Array.from({ length: 20 }, () => outcomeOf(member))))
    expect(outcome).toContain("this port uses TLS");
  expect(await outcomeOf(member)).toContain("No connection established");
});
