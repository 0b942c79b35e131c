import { afterAll, expect, test } from "bun:test";
import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { etcdFlags } from "../../../src/cli/etcd/flag-table.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { isThorough } from "../../support/repetitions.ts";
import { linkAsEtcd } from "../etcd/as-etcd.ts";
import { canIsolate, isolated } from "./isolated/isolation.ts";
import { etcdTool, goProgram, outputOf, run } from "./programs.ts";

// Goal: etcd's own end-to-end tests pass when our binary stands where theirs did. SLOW=1 runs all, and TESTS=a,b those.

afterAll(cleanUp);

/** Each has its row among the differences of docs/reference/etcd.md. */
const differing = ["TestAlarm", "TestAuthAlarm", "TestAuthRoleList", "TestAuthority", "TestAuthJWTOnly"];
const quick = [
  "TestKVPut",
  "TestAlarmlistOnMemberRestart",
  "TestMemberList",
  "TestAuthEnable",
  "TestAuthTxn",
  "TestLeaseGrantRevoke",
  "TestStatus",
];

test("the manual explains each test of etcd that kvraft does not pass", () => {
  const page = readFileSync(join(import.meta.dir, "../../../docs/reference/etcd.md"), "utf8");
  expect(differing.filter((name) => !page.includes(`\`${name}\``))).toEqual([]);
});

test("the table has each flag that the help of etcd names", async () => {
  const { stdout, stderr } = await run([await goProgram("etcd"), "--help"]);
  const names = (stdout + stderr).match(/(?<=^ {2}--)[\w-]+/gm);
  expect(names.length).toBeGreaterThan(100);
  expect(names.filter((name) => !etcdFlags.has(name))).toEqual([]);
});

test("etcd's tests/common pass", async () => {
  const [common, bin] = [await etcdTool("common"), dirname(linkAsEtcd())];
  symlinkSync(await goProgram("etcdctl"), join(bin, "etcdctl"));
  symlinkSync(await etcdTool("etcdutl"), join(bin, "etcdutl"));
  const list = [
    "go",
    "-C",
    join(import.meta.dir, "go"),
    "list",
    "-f",
    "{{.Dir}}",
    "go.etcd.io/etcd/tests/v3/common",
  ];
  const cwd = join(temporaryDirectory(), "common");
  mkdirSync(cwd);
  symlinkSync(join((await outputOf(list)).trim(), "../fixtures"), join(cwd, "../fixtures"));
  const all = (await outputOf([common, "-test.list=^Test"], { cwd })).match(/^Test\w+$/gm);
  const names =
    process.env["TESTS"]?.split(",") ??
    (isThorough ? all.filter((name) => !differing.includes(name)) : quick);
  const failed = [];
  let passedCount = 0;
  // The tests have fixed ports, and one that fails may leave its servers running.
  for (const name of names) {
    const command = [common, `-bin-dir=${bin}`, `-test.run=^${name}$`, "-test.v", "-test.timeout=15m"];
    const attempt = () =>
      run(canIsolate ? isolated(command) : command, { cwd, env: { E2E_TEST_MINIMAL: "1" } });
    let result = await attempt();
    // On a busy machine, etcd can take a goroutine that is still starting for a leak, and skip the test before it begins.
    for (let left = 3; left > 0 && /leaked goroutine\w* BEFORE test/.test(result.stdout); left--)
      result = await attempt();
    const { stdout, stderr, status } = result;
    console.log(stdout.match(/^--- .*/m)?.[0] ?? `--- no result: ${name}`);
    if (stdout.includes(`--- PASS: ${name} `)) passedCount++;
    // etcd skips some of its tests for every server.
    if (status === 0 && /^--- (PASS|SKIP)/m.test(stdout)) continue;
    failed.push(name);
    console.log(
      stdout.match(/^.*(--- FAIL|Error Trace).*(\n.*){0,5}/gm)?.join("\n"),
      stdout.slice(-3000),
      stderr.slice(0, 1000),
    );
  }
  console.log(`etcd's tests/common: of ${names.length}, ${passedCount} passed and ${failed.length} failed`);
  expect(failed).toEqual([]);
  expect(passedCount).toBeGreaterThanOrEqual(Math.min(names.length, 78));
}, 3_600_000);
