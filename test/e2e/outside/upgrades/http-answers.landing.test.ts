import { afterAll, expect, test } from "bun:test";
import type { KVClient } from "../../../../src/client/kv-client.ts";
import { Prng } from "../../../../src/env/prng.ts";
import { binary } from "../../../support/processes/binary.ts";
import { Cluster } from "../../../support/processes/cluster.ts";
import { freePorts } from "../../../support/processes/ports.ts";
import { atEnd, cleanUp } from "../../../support/processes/processes.ts";
import { chooseSeed, repetitions } from "../../../support/repetitions.ts";
import { hangMs, until } from "../../../support/wait.ts";
import { startWithHttp } from "../../http-cluster.ts";
import { previousRelease, programOf } from "../release-programs.ts";
import { type DrawnRequest, drawRequest, type Known } from "./http-requests.ts";

// Goal: the HTTP API answers as the previous release does. Method: the same random requests go to that release, to this
// build, and to this build as a follower of that release. Statuses, headers and bodies must be equal.

afterAll(cleanUp);

const password = "a long password";
const hourMs = 3_600_000;
/** A server may choose between chunks and a length. The other two are new, and differ between clusters. */
const freeHeaders = ["content-length", "transfer-encoding", "kvraft-cluster", "kvraft-time"];

interface Target {
  readonly name: string;
  readonly url: string;
  readonly client: KVClient;
  readonly lease: string;
  /** The header Authorization of each user. */
  readonly logins: Map<string, string>;
}

interface Answer {
  readonly status: number;
  readonly headers: Record<string, string>;
  readonly body: string;
}

/** With `follower`, that program joins as a second voter, and gets the requests. */
async function start(name: string, leader: string, follower?: string): Promise<Target> {
  // No pause of the machine may cause an election.
  const cluster = new Cluster({
    nodes: 1,
    timings: { heartbeat: "50ms", electionMin: "9m", electionMax: "10m" },
  });
  atEnd(() => cluster[Symbol.asyncDispose]());
  cluster.servers[0].binary = leader;
  let [url] = await startWithHttp(cluster);
  if (follower !== undefined) {
    const listen = `127.0.0.1:${freePorts(1)[0]}`;
    Object.assign(cluster.servers[cluster.add()], {
      binary: follower,
      environment: { KVRAFT_HTTP_LISTEN: listen },
    });
    cluster.join(1, 0);
    await cluster.awaitEqual();
    await until(
      "the promotion",
      async () => (await cluster.cli(["member", "promote", cluster.address(1)])).code === 0,
    );
    await cluster.awaitStatus(
      "a follower",
      (nodes) => `${nodes.map(({ role }) => role)}` === "leader,follower",
    );
    url = `http://${listen}`;
  }
  const client = cluster.client({ timeoutMs: hangMs });
  const keys = Array.from({ length: 1100 }, (_, at) => `many/${String(at).padStart(4, "0")}`);
  await client.batch(keys.map((key) => ({ type: "put", key, value: key.repeat(20) })));
  return { name, url, client, lease: await client.leases.grant({ ttlMs: 24 * hourMs }), logins: new Map() };
}

async function enableAuthentication({ url, client, logins }: Target): Promise<void> {
  await client.users.add("root", password);
  await client.users.grant("root", "admin");
  for (const access of ["read", "write"] as const) {
    await client.roles.add(access);
    await client.roles.grant(access, access, { prefix: "a/" });
    await client.roles.grant(access, access, { key: "a" });
    await client.users.add(access, password);
    await client.users.grant(access, access);
  }
  await client.auth.enable();
  const login = await fetch(`${url}/v1/login`, {
    method: "POST",
    body: JSON.stringify({ user: "root", password }),
  });
  logins.set("root", `Bearer ${(await login.json()).token}`);
  for (const user of ["read", "write"]) logins.set(user, `Basic ${btoa(`${user}:${password}`)}`);
  logins.set("forger", "Bearer wrong");
}

async function ask({ url, lease, logins }: Target, request: DrawnRequest, user: string): Promise<Answer> {
  const headers = { ...request.headers, ...(logins.has(user) && { Authorization: logins.get(user) }) };
  const response = await fetch(url + request.path.replace("LEASE", lease), { ...request, headers });
  const fields = [...response.headers].filter(([name]) => !freeHeaders.includes(name));
  const body = Buffer.from(await response.arrayBuffer()).toString("latin1");
  return {
    status: response.status,
    headers: Object.fromEntries(fields.map(([name, value]) => [name, comparable(name, value, lease)])),
    body: body
      .replaceAll(lease, "LEASE")
      .replaceAll(/"(expires|time)":"([^"]+)"/g, (_, name, time) => `"${name}":"${inHours(time)}"`),
  };
}

/** Replaces what differs between two clusters in the value of a header. */
function comparable(name: string, value: string, lease: string): string {
  if (name === "date" || name === "kvraft-expires") return inHours(value);
  return name === "kvraft-age-ms" ? value.replace(/^\d+$/, "some") : value.replace(lease, "LEASE");
}

function inHours(time: string): string {
  return `in ${Math.round((Date.parse(time) - Date.now()) / hourMs)} h`;
}

const seed = chooseSeed(1);

test(`the HTTP API answers as ${previousRelease} does, also as its follower (SEED=${seed})`, async () => {
  const old = await programOf(previousRelease);
  const targets = await Promise.all([
    start(previousRelease, old),
    start("this build", binary),
    start("the follower", old, binary),
  ]);
  const prng = new Prng(seed);
  const known: Known = { revision: 1, tags: new Map() };
  const seen = new Set<string>();
  const askAll = (request: DrawnRequest, user: string): Promise<Answer[]> =>
    Promise.all(targets.map((target) => ask(target, request, user)));
  /** After a linearizable read, the follower has all writes, so its stale reads have only one right answer. */
  const catchUp = (): Promise<Answer[]> => askAll({ method: "GET", path: "/v1/kv/none" }, "root");

  async function compare(request: DrawnRequest, user: string): Promise<Answer> {
    if (/stale|revision|history/.test(request.path)) await catchUp();
    const [wanted, ...others] = await askAll(request, user);
    const what = `${user}: ${request.method} ${request.path} ${JSON.stringify(request.headers)}`;
    // The changelog lists this break.
    if (/[?&]after=/.test(request.path) && /[?&]reverse=1/.test(request.path) && wanted.status !== 401) {
      expect(
        others.map(({ status }) => status),
        what,
      ).toEqual([400, 400]);
      return others[0];
    }
    // The changelog says that these messages now name the key and the bound.
    if (request.path.startsWith("/v1/txn") && /"Err(NotNumber|OutOfBounds|Overflow)"/.test(wanted.body)) {
      const messageIn = ({ body }: Answer): string => JSON.stringify(JSON.parse(body).error.message);
      expect(messageIn(others[0]), what).toContain("at the key");
      for (const [at, answer] of others.entries())
        others[at] = { ...answer, body: answer.body.replace(messageIn(answer), () => messageIn(wanted)) };
    }
    for (const [at, answer] of others.entries())
      expect(answer, `${targets[at + 1].name}, ${what}`).toEqual(wanted);
    known.revision = Math.max(known.revision, Number(wanted.headers["kvraft-revision"] ?? 0));
    if (wanted.headers["etag"]) known.tags.set(request.path.split("?")[0], wanted.headers["etag"]);
    seen.add(`${user} ${request.method} ${wanted.status}`);
    return wanted;
  }

  async function compareWithNextPage(request: DrawnRequest, user: string): Promise<void> {
    const next = /"next":"([^"]+)"/.exec((await compare(request, user)).body)?.[1];
    if (next !== undefined) await compare({ method: "GET", path: next }, user);
  }

  async function compareSome(users: readonly string[]): Promise<void> {
    for (let left = repetitions(400, 3000, 150); left > 0; left--)
      await compareWithNextPage(drawRequest(prng, known), prng.pick(users));
  }

  await compareSome(["anybody"]);
  // Few random lists have a second page, so each way of reading gets one here.
  for (const form of ["prefix=many/", "limit=2", "limit=2&keys=1", "limit=2&separator=/"])
    for (const reverse of [0, 1])
      await compareWithNextPage({ method: "GET", path: `/v1/kv?${form}&reverse=${reverse}` }, "anybody");
  await compare({ method: "PUT", path: "/v1/kv/brief?ttl=10ms", body: "x" }, "anybody");
  const brief = { method: "GET", path: "/v1/kv/brief" };
  await until("the expiry", async () => (await askAll(brief, "root")).every(({ status }) => status === 404));
  await compare(brief, "anybody");
  await Promise.all(targets.map(({ client }) => client.compact(known.revision >> 1)));
  await catchUp();
  await compare({ method: "GET", path: "/v1/kv/a?revision=1" }, "anybody");
  await Promise.all(targets.map(enableAuthentication));
  await compareSome(["root", "root", "read", "read", "write", "write", "write", "anybody", "forger"]);

  const statuses = ["GET 200", "GET 404", "GET 410", "GET 412", "PUT 200", "PUT 201", "PUT 412"];
  const ofUsers = ["write PUT 200", "write GET 403", "read GET 200", "read PUT 403", "forger GET 401"];
  expect([...seen]).toEqual(
    expect.arrayContaining([...statuses.map((each) => `anybody ${each}`), ...ofUsers]),
  );
});
