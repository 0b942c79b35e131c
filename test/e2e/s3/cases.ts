/** s3.test.ts runs this file. */
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { networkInterfaces } from "node:os";
import { s3AccessOf } from "../../../src/env/storage/s3-access.ts";
import { S3Storage } from "../../../src/env/storage/s3-storage.ts";
import { days, TestCa } from "../../support/certificates.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { awaitSaved } from "../backups/saved.ts";
import { MockStore, s3Error, xml } from "./mock-store.ts";

if (Object.keys(networkInterfaces()).join() !== "lo")
  throw new Error("These cases need a network with only loopback");

const directory = temporaryDirectory();
const keys = { AWS_ACCESS_KEY_ID: "the-key", AWS_SECRET_ACCESS_KEY: "the-secret" };
const address = "s3://bucket/a.kvraft";
let small: Cluster;
/** Its backup has two parts. */
let large: Cluster;
let ca: TestCa;
let store: MockStore;

beforeAll(async () => {
  [small, large, ca] = await Promise.all([
    Cluster.start({ nodes: 1 }),
    Cluster.start({ nodes: 1 }),
    TestCa.make(`${directory}/my ca`),
  ]);
  for (const key of "abc") await large.client({ timeoutMs: 60_000 }).put(key, randomBytes(3_000_000));
});
beforeEach(() => {
  store = new MockStore();
});
afterEach(() => store[Symbol.dispose]());
afterAll(cleanUp);

const snapshot = (args: string[], env: object = keys, cluster = small) =>
  cluster.cli(["snapshot", ...args], { env: { AWS_ENDPOINT_URL: store.url, ...env }, timeoutMs: 100_000 });
const list = (env: object = keys, ...flags: string[]) => snapshot(["list", "s3://bucket", ...flags], env);
const save = (cluster = small, env: object = keys) =>
  snapshot(["save", address, "--timeout", "60s"], env, cluster);
const done = { code: 0, stderr: "" };
const empty = { code: 1, stderr: "no backups\n" };
const failure = (text: string) => ({ code: 2, stderr: expect.stringContaining(text) });

function file(text: string): string {
  const path = `${directory}/${crypto.randomUUID()}`;
  writeFileSync(path, text);
  return path;
}

test("every request outlasts a SlowDown", async () => {
  store.fault = () => store.requests.length % 2 === 1 && s3Error(503, "SlowDown");
  expect(await save(large)).toMatchObject(done);
  expect(await list()).toMatchObject(done);
  await using next = new Cluster({ nodes: 1 });
  expect((await snapshot(["restore", address, next.servers[0]!.configPath])).stdout).toContain("3 keys");
});

test("Content-Type is signed, and no header that a proxy may change", async () => {
  expect(await save(large)).toMatchObject(done);
  const signedOf = (headers: Headers) =>
    /SignedHeaders=([^,]*)/.exec(headers.get("authorization")!)![1].split(";");
  const seen = (name: string) =>
    new Set(
      store.requests
        .filter(({ headers }) => headers.has(name))
        .map(({ headers }) => signedOf(headers).includes(name)),
    );
  expect(seen("content-type")).toEqual(new Set([true]));
  for (const name of ["range", "accept-encoding", "content-length", "user-agent"])
    expect(seen(name), name).toEqual(new Set([false]));
});

test("an upload that cannot be read back stays", async () => {
  store.fault = ({ headers }) => headers.has("range") && s3Error(503, "SlowDown");
  const outcome = await save(small, { ...keys, AWS_MAX_ATTEMPTS: "2" });
  expect([...store.objects.keys()]).toEqual(["a.kvraft"]);
  expect(outcome).toMatchObject(failure("The upload is complete and stays"));
  expect(store.requests.filter(({ headers }) => headers.has("range")).length).toBe(2);
});

test.each<[string, (bytes: Uint8Array) => Uint8Array]>([
  ["changed", (bytes) => bytes.with(-1, ~bytes.at(-1)!)],
  ["shortened", (bytes) => bytes.subarray(0, -1)],
  ["emptied", () => new Uint8Array()],
])("an upload that the store has %s is removed", async (_, change) => {
  store.fault = ({ method }, pass) => {
    const answer = pass();
    if (method === "PUT") store.objects.set("a.kvraft", change(store.objects.get("a.kvraft")!));
    return answer;
  };
  expect(await save()).toMatchObject(failure("what was read back differs"));
  expect(store.objects.size).toBe(0);
});

test("a refused part is not repeated, and leaves no parts behind", async () => {
  store.fault = ({ url }) => url.includes("partNumber=2") && s3Error(403, "AccessDenied");
  expect(await save(large)).toMatchObject(failure("AccessDenied"));
  expect(store.requests.map(({ method }) => method).slice(-4)).toEqual(["POST", "PUT", "PUT", "DELETE"]);
  expect([store.uploads.size, store.objects.size]).toEqual([0, 0]);
});

test("the end of an upload outlasts an error with the status 200, and a lost answer", async () => {
  const faults = [
    () => s3Error(200, "InternalError"),
    (pass) => pass() && new Response("late", { status: 504 }),
  ];
  store.fault = ({ method, url }, pass) =>
    method === "POST" && url.includes("uploadId") && faults.shift()?.(pass);
  expect(await save(large)).toMatchObject(done);
  expect(faults).toEqual([]);
});

test.each<[string, (headers: Headers) => boolean]>([
  ["has Object Lock", (headers) => headers.has("content-md5")],
  ["wants a signed payload", (headers) => /^[\da-f]{64}$/.test(headers.get("x-amz-content-sha256")!)],
  [
    "knows no newer checksums",
    (headers) => !/aws-chunked|x-amz-(checksum|trailer)/.test([...headers].join()),
  ],
])("a store that %s takes uploads", async (_, accepts) => {
  store.fault = ({ method, headers }) =>
    method === "PUT" && !accepts(headers) && s3Error(400, "InvalidRequest");
  for (const cluster of [small, large]) {
    store.objects.clear();
    expect(await save(cluster)).toMatchObject(done);
  }
});

test("a small request without an answer is given up soon, and the end of an upload gets its time", async () => {
  const never = new Promise<Response>(() => {});
  store.fault = ({ method }) => method === "PUT" && never;
  expect(await save(small, { ...keys, AWS_MAX_ATTEMPTS: "1" })).toMatchObject(failure("no answer in 5 s"));
  store.fault = ({ method, url }, pass) =>
    method === "POST" && url.includes("uploadId") && Bun.sleep(12_000).then(pass);
  expect(await save(large, { ...keys, AWS_MAX_ATTEMPTS: "1" })).toMatchObject(done);
});

test("an object that another writer has put there meanwhile is neither replaced nor removed", async () => {
  const theirs = new Uint8Array(9);
  for (const cluster of [small, large]) {
    store.objects.clear();
    store.fault = ({ method }) => method === "PUT" && store.objects.set("a.kvraft", theirs) && false;
    expect(await save(cluster)).toMatchObject(failure("it exists, and no backup is ever overwritten"));
    expect(store.objects.get("a.kvraft")).toBe(theirs);
  }
});

test("an upload whose answer was lost is not taken for another writer's", async () => {
  const faults = [(pass) => pass() && new Response("late", { status: 504 })];
  store.fault = ({ method }, pass) => method === "PUT" && faults.shift()?.(pass);
  expect(await save()).toMatchObject(done);
});

test("a store that knows no conditional writes takes uploads", async () => {
  store.fault = ({ headers }) => headers.has("if-none-match") && s3Error(501, "NotImplemented");
  for (const cluster of [small, large]) {
    store.objects.clear();
    expect(await save(cluster)).toMatchObject(done);
  }
});

/** Like a policy that denies s3:PutObject without the key. S3 itself refuses the headers on parts and on reads. */
function demandKms({ method, url, headers }: Request) {
  const wanted =
    method !== "GET" && method !== "DELETE" && !url.includes("uploadId")
      ? ["aws:kms", "alias/b"]
      : [null, null];
  const given = ["", "-aws-kms-key-id"].map((end) => headers.get(`x-amz-server-side-encryption${end}`));
  return !Bun.deepEquals(given, wanted) && s3Error(403, "AccessDenied");
}

test("a bucket that demands SSE-KMS takes backups and increments with the key", async () => {
  store.fault = demandKms;
  expect(await save()).toMatchObject(failure("AccessDenied"));
  expect(await save(large, { ...keys, KVRAFT_BACKUP_KMSKEY: "alias/b" })).toMatchObject(done);
  const backup = { to: "s3://bucket/auto", continuous: "100ms", kmsKey: "alias/b", endpoint: store.url };
  await using cluster = new Cluster({ nodes: 1, backup });
  cluster.servers[0]!.environment = keys;
  cluster.servers[0]!.start();
  const client = cluster.client({ timeoutMs: 60_000 });
  await awaitSaved(client, await client.put("a", "1"));

  // A backup in cold storage is left out, with a note.
  store.objects.set("auto/archive-2025.kvraft", new Uint8Array(9));
  store.fault = ({ url }) => url.endsWith("archive-2025.kvraft") && s3Error(403, "InvalidObjectState");
  for (const flags of [[], ["--to", "latest"]])
    expect(await snapshot(["inspect", backup.to, ...flags])).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('archive-2025.kvraft" is left out: it lies in cold storage'),
    });
  expect(await snapshot(["inspect", `${backup.to}/archive-2025.kvraft`])).toMatchObject(
    failure("bring it back"),
  );
});

test("a download outlasts a broken connection in each of its parts", async () => {
  await save(large);
  const cutsAt = [1_000_000, 8_700_000];
  const relay = createServer((near) => {
    const far = connect(store.server.port!, "127.0.0.1");
    let left = cutsAt.shift() ?? Infinity;
    for (const socket of [near, far]) socket.on("error", () => {});
    near.pipe(far).on("data", (chunk: Buffer) => {
      near.write(chunk.subarray(0, left));
      left -= chunk.length;
      if (left > 0) return;
      far.destroy();
      near.end();
    });
  });
  await new Promise<void>((resolve) => relay.listen(0, "127.0.0.1", resolve));
  const env = {
    ...keys,
    AWS_MAX_ATTEMPTS: "2",
    AWS_ENDPOINT_URL: `http://127.0.0.1:${relay.address().port}`,
  };
  const outcome = await snapshot(["inspect", address], env).finally(() => relay.close());
  expect([outcome, cutsAt]).toMatchObject([done, []]);
});

test("the region that the server names is taken", async () => {
  store.fault = ({ headers }) =>
    !headers.get("authorization")!.includes("/eu-north-1/") &&
    s3Error(400, "AuthorizationHeaderMalformed", { Region: "eu-north-1" });
  expect(await save()).toMatchObject(done);
});

test("a foreign key that XML cannot hold does not end a list", async () => {
  store.fault = () =>
    new Response(
      "<ListBucketResult><Name>bucket</Name><Contents><Key>&#x1;</Key></Contents></ListBucketResult>",
    );
  expect(await list()).toMatchObject(empty);
});

test("[profile default] can put the bucket into the host name, also through a proxy", async () => {
  using proxy = new MockStore();
  const AWS_CONFIG_FILE = file("[profile default]\ns3 =\n  addressing_style = virtual\n");
  const host = `localhost:${store.server.port}`;
  const env = { ...keys, AWS_CONFIG_FILE, AWS_ENDPOINT_URL: `http://${host}`, HTTP_PROXY: proxy.url };
  expect(await save(small, env)).toMatchObject(done);
  expect(proxy.requests.at(-1)!.url.href).toBe(`http://bucket.${host}/a.kvraft`);
});

test("a private CA is trusted wherever it is named, and only then", async () => {
  using secure = new MockStore(await ca.server());
  const env = { ...keys, AWS_ENDPOINT_URL: secure.url };
  const AWS_CONFIG_FILE = file(`[default]\nca_bundle = ${ca.ca}\n`);
  for (const name of ["AWS_CA_BUNDLE", "SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS"])
    expect(await list({ ...env, [name]: ca.ca }), name).toMatchObject(empty);
  expect(await list({ ...env, AWS_CONFIG_FILE })).toMatchObject(empty);
  expect(await list(env, "--s3-ca", ca.ca)).toMatchObject(empty);
  expect(await list(env)).toMatchObject(failure("not signed by a trusted CA; name the file of its CA"));
  expect(await list(env, "--s3-ca", AWS_CONFIG_FILE)).toMatchObject(failure("it has no certificate"));
});

test("a certificate of a trusted CA must be valid, and for the host", async () => {
  using other = new MockStore(await ca.server(["other.test"]));
  using old = new MockStore(await ca.server(undefined, days(-2, -1)));
  const env = { ...keys, AWS_CA_BUNDLE: ca.ca };
  expect(await list(env, "--s3-endpoint", other.url)).toMatchObject(failure("is for another host"));
  expect(await list(env, "--s3-endpoint", old.url)).toMatchObject(failure("its certificate has expired"));
  expect([...other.requests, ...old.requests]).toEqual([]);
});

test("the token of AWS does not go with the keys of another store", async () => {
  await list({ ...keys, AWS_SESSION_TOKEN: "token", S3_ACCESS_KEY_ID: "other", S3_SECRET_ACCESS_KEY: "x" });
  await list({ ...keys, S3_SESSION_TOKEN: "token" });
  expect(store.logins).toEqual(["other null", "the-key null"]);
});

/** Plays STS and the agent of a container. The keys have the number of the request, and the token that was shown. */
function issuer(lifeMs = 3_600_000): MockStore {
  const mock = new MockStore();
  mock.fault = async (request) => {
    const Expiration = new Date(Date.now() + lifeMs).toISOString();
    const given = { AccessKeyId: `key${mock.requests.length}`, SecretAccessKey: "temporary", Expiration };
    if (request.method === "GET")
      return Response.json({ ...given, Token: request.headers.get("authorization") });
    const form = Object.fromEntries(await request.formData());
    if (form.Action !== "AssumeRoleWithWebIdentity" || form.RoleArn !== role || !form.RoleSessionName)
      return xml(
        { ErrorResponse: { Error: { Code: "AccessDenied", Message: form.WebIdentityToken } } },
        { status: 403 },
      );
    const Credentials = { ...given, SessionToken: form.WebIdentityToken };
    return xml({ AssumeRoleWithWebIdentityResponse: { AssumeRoleWithWebIdentityResult: { Credentials } } });
  };
  return mock;
}

const role = "arn:aws:iam::123456789012:role/backup";
const webIdentity = ({ url }: MockStore, token: string) => ({
  AWS_ENDPOINT_URL_STS: url,
  AWS_ROLE_ARN: role,
  AWS_WEB_IDENTITY_TOKEN_FILE: token,
});
const container = ({ url }: MockStore, token: string) => ({
  AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/v1/credentials`,
  AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: token,
});

for (const source of [webIdentity, container]) {
  test(`${source.name}: keys are kept until the store calls them expired, and the token is read again`, async () => {
    using mock = issuer();
    const token = file("first\n");
    store.fault = () => {
      writeFileSync(token, "second");
      return store.requests.length === 2 && s3Error(400, "ExpiredToken");
    };
    expect(await save(small, source(mock, token))).toMatchObject(done);
    expect(store.logins).toEqual(["key1 first", "key1 first", "key2 second", "key2 second", "key2 second"]);
  });

  test(`${source.name}: keys are renewed before they end, and stay in use while that fails`, async () => {
    using mock = issuer(240_000);
    const issue = mock.fault!;
    mock.fault = (...given) => (mock.requests.length > 2 ? s3Error(403, "AccessDenied") : issue(...given));
    expect(await save(small, source(mock, file("t")))).toMatchObject(done);
    expect([new Set(store.logins), mock.requests.length]).toEqual([new Set(["key1 t", "key2 t"]), 3]);
  });

  test(`${source.name}: keys that have ended are renewed, also by a busy service`, async () => {
    using mock = issuer(0);
    const issue = mock.fault!;
    mock.fault = (...given) => (mock.requests.length === 2 ? s3Error(503, "Busy") : issue(...given));
    expect(await save(small, source(mock, file("t")))).toMatchObject(done);
    expect(store.logins.slice(0, 2)).toEqual(["key1 t", "key3 t"]);
  });

  test(`${source.name}: a redirect is not followed, and a missing token is named`, async () => {
    using mock = new MockStore();
    mock.fault = () => Response.redirect(store.url, 307);
    expect(await list(source(mock, file("first")))).toMatchObject(
      failure(`credentials from ${mock.url}: HTTP 307`),
    );
    expect(await list(source(mock, `${directory}/none`))).toMatchObject(failure(`${directory}/none`));
    expect(store.requests).toEqual([]);
  });
}

test("a refused web identity hides its token, and no other source stands in", async () => {
  using mock = issuer();
  const token = file("first");
  const env = { ...container(mock, token), ...webIdentity(mock, token), AWS_ROLE_ARN: "other" };
  expect(await list(env)).toMatchObject(failure("AccessDenied: (hidden); check AWS_ROLE_ARN"));
  expect(mock.requests.length).toBe(1);
});

test("the token of a container does not go through a proxy", async () => {
  using mock = issuer();
  const env = { ...container(mock, ""), AWS_CONTAINER_AUTHORIZATION_TOKEN: "first", HTTP_PROXY: store.url };
  expect(await list(env)).toMatchObject(empty);
  expect(store.logins).toEqual(["key1 first"]);
});

test("without credentials nobody is asked", async () => {
  const env = { AWS_EC2_METADATA_SERVICE_ENDPOINT: store.url, AWS_ENDPOINT_URL_STS: store.url };
  expect(await list(env)).toMatchObject(failure("there are no credentials"));
  expect(store.requests).toEqual([]);
});

test("a pod backs up with backup.ca, and rotates below its prefix", async () => {
  using mock = issuer();
  using secure = new MockStore(await ca.server());
  const foreign = ["in/directory/", "in/directory/a.txt", "in/directory/b.txt", "in/directory2/c.kvraft"];
  for (const key of foreign) secure.objects.set(key, new Uint8Array());
  const backup = { to: "s3://bucket/in/directory", every: "1s", keep: 1, endpoint: secure.url, ca: ca.ca };
  await using cluster = new Cluster({ nodes: 1, backup });
  const server = cluster.servers[0]!;
  server.environment = { ...webIdentity(mock, file("first")), TMPDIR: `${temporaryDirectory()}/missing` };
  let left: string[] | undefined;
  secure.fault = ({ method }, pass) => {
    const answer = pass();
    if (method === "DELETE" && secure.objects.size <= foreign.length + 1) left ??= [...secure.objects.keys()];
    return answer;
  };
  const check = (env = {}) => kvraft(["server", "--check-config", server.configPath], { env });
  expect(await check()).toMatchObject({ code: 0 });
  expect(await check({ KVRAFT_BACKUP_CA: `${directory}/none` })).toMatchObject(
    failure("as the CA of the S3 server"),
  );
  server.start();
  await until(
    "a rotation",
    () => left,
    60_000,
    () => server.log,
  );
  expect(left).toEqual([...foreign, expect.stringMatching(/^in\/directory\/kvraft-/)]);
});

test("an object that the listing does not show yet can be read", async () => {
  await save();
  const emptyListing = { ListBucketResult: { Name: "bucket", IsTruncated: false } };
  store.fault = ({ url }) => new URL(url).searchParams.has("list-type") && xml(emptyListing);
  expect(await snapshot(["inspect", address])).toMatchObject({ code: 0 });
  expect(await snapshot(["inspect", "s3://bucket/b.kvraft"])).toMatchObject(
    failure("there is no such object"),
  );
});

test("a large incremental backup is uploaded and read in parts", async () => {
  const access = s3AccessOf({}, { AWS_ENDPOINT_URL: store.url, ...keys });
  const storage = new S3Storage({ bucket: "bucket", key: "" }, access, () => {}, {});
  const parts = [1, 9_000_000, 300, 8_000_000].map((bytes) => randomBytes(bytes));
  const whole = Buffer.concat(parts);
  store.fault = () => store.requests.length % 4 === 3 && s3Error(503, "SlowDown");
  expect(await storage.write("file", { parts, length: whole.length })).toBe(whole.length);
  store.fault = () => false;
  const found = await Array.fromAsync(await storage.read("file", 4_000_000));
  expect(found.map(({ length }) => length)).toEqual([4e6, 4e6, 4e6, 4e6, 1_000_301]);
  expect(Buffer.concat(found).equals(whole)).toBe(true);
  expect(whole.equals(await storage.read("file", whole.length))).toBe(true);
  expect(await storage.read("other", 1_000)).toBeUndefined();
});
