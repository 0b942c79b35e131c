// Goal: with the output of `kvraft env`, etcdctl and the guide's samples use a secure cluster whose first member is down.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { binary } from "../../support/processes/binary.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { patiently, started } from "../security/main-port-cluster.ts";
import { java, rust } from "./grpc-programs.ts";
import { goProgram, outputOf } from "./programs.ts";

afterAll(cleanUp);

let cluster;
let env;

beforeAll(async () => {
  cluster = await started({ nodes: 3 });
  const url = (await cluster.cli(["user", "add", "shop", "--prefix", "shop/", "--url", patiently])).stdout;
  const ca = join(temporaryDirectory(), "ca.crt");
  const lines = await outputOf([binary, "env", "--write-ca", ca], { env: { KVRAFT_URL: url } });
  env = { ...process.env, ...Object.fromEntries(lines.split("\n").map((line) => line.split("="))) };
  const first = Number(new URL(env.ETCDCTL_ENDPOINTS.split(",")[0]).port);
  await cluster.servers[cluster.ports.indexOf(first)].stop();
  await cluster.cli(["put", "shop/tea", "3", patiently]);
});

test("etcdctl works unchanged", async () => {
  const etcdctl = [await goProgram("etcdctl"), "--dial-timeout=60s", "--command-timeout=60s"];
  expect(
    await outputOf([...etcdctl, "lock", "shop/lock", "--", ...etcdctl, "get", "shop/tea"], { env }),
  ).toBe("shop/tea\n3\n");
});

test.each([
  ["go", "go/sample/connect.go", async () => [await goProgram("sample")]],
  ["java", "grpc-clients/Connect.java", () => java("Sample.java")],
  ["rust", "grpc-clients/rust/connect.rs", async () => [await rust("sample")]],
])(
  "the sample in %s locks, writes and reads, also after the end of its token",
  async (language, file, install) => {
    const [, shown] = new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, "s").exec(
      readFileSync(language === "go" ? "docs/go.md" : "docs/etcd-clients.md", "utf8"),
    );
    expect(readFileSync(join(import.meta.dir, file), "utf8")).toBe(shown);
    const child = track(Bun.spawn(await install(), { env, stdin: "pipe" }));
    const output = child.stdout.pipeThrough(new TextDecoderStream()).values();
    for (const line of ["first\n", "second\n", "third\n"]) {
      child.stdin.write(line);
      await child.stdin.flush();
      expect((await output.next()).value).toBe(line);
      expect((await cluster.cli(["auth", "revoke-tokens", patiently])).code).toBe(0);
    }
    await child.stdin.end();
    expect(await child.exited).toBe(0);
  },
);
