// Goal: a newcomer needs nothing but the binary. Each test has it alone in an empty directory, which is also the home.
import { afterAll, expect, test } from "bun:test";
import { copyFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { binary } from "../../support/processes/binary.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { Shell } from "../page-shell.ts";

afterAll(cleanUp);

function newcomer() {
  const directory = realpathSync(temporaryDirectory());
  copyFileSync(binary, join(directory, "kvraft"));
  const shell = new Shell(directory, directory);
  const run = (command: string) => shell.run(command);
  /** Starts a server, and returns its log when it is ready. */
  const start = async (command: string) => {
    await run(`: > log; ${command} 2>> log &`);
    await until("the server is ready, or has failed", async () =>
      / ready: | error /.test(await run("cat log")),
    );
    return run("cat log");
  };
  return {
    directory,
    run,
    start,
    stop: () => run("kill $!; wait $!"),
    [Symbol.asyncDispose]: () => shell.end(),
  };
}

/** Returns the command that follows a label in an output. */
function printed(output: string, label: string): string {
  const pattern = new RegExp(`${label}: +(kvraft .*)`);
  expect(output).toMatch(pattern);
  return pattern.exec(output)[1];
}

const rolesIn = (table: string) => (table.match(/(?<=^\S+:\d+ {2,})\S+/gm) ?? []).sort();

test("the printed commands lead from no arguments to a value that survives a restart", async () => {
  await using user = newcomer();
  const steps = await user.run(printed(await user.run("kvraft"), "first server"));
  const log = await user.start(printed(steps, "Start this server"));
  expect(log).toContain("created a new, empty database");
  expect(log).toContain(`ready: data in "${user.directory}/data/server1", console at http://127.0.0.1:8001`);
  expect(printed(log, "console with")).toStartWith("kvraft console -e 127.0.0.1:5001, ");
  expect(await user.run(printed(steps, "Store a value"))).toBe("OK\n");
  await user.stop();
  const failure = await user.run(`${printed(steps, "Read it")} --timeout 300ms; echo $?`);
  expect(failure).toEndWith("\n3\n");
  const again = await user.start(printed(failure, "To start a server"));
  expect(again).not.toContain("empty");
  expect(await user.run(printed(steps, "Read it"))).toBe("hello\n");
  expect(await user.run(`echo get greeting | ${printed(again, "connect with")}`)).toBe("hello\n");
});

test("with TLS, the ready line names only addresses that the certificate has", async () => {
  await using user = newcomer();
  await user.run(
    "kvraft cert ca; for host in 127.0.0.1 localhost 127.0.0.2; do kvraft cert server $host; done",
  );
  const start = (host: string, certified: string) =>
    user.start(
      `KVRAFT_SERVERS=${host}:5001 KVRAFT_DATADIR=${host} KVRAFT_HTTP_LISTEN=127.0.0.1:8001 ` +
        `KVRAFT_TLS_CERT=certs/${certified}.crt KVRAFT_TLS_KEY=certs/${certified}.key kvraft server --me 0`,
    );
  for (const certified of ["127.0.0.1", "localhost"]) {
    const log = await start("localhost", certified);
    const connect = printed(log, "connect with").replace("CA_FILE", "certs/ca.crt");
    expect(await user.run(`printf 'put a 1\\nget a\\n' | ${connect}`)).toBe("1\n");
    const [, url] = /console at (\S+),/.exec(log);
    expect(await user.run(`curl -sS --noproxy '*' --cacert certs/ca.crt ${url}/v1/kv/a`)).not.toContain(
      "curl:",
    );
    await user.stop();
  }
  expect(await start("127.0.0.2", "127.0.0.2")).toContain(
    "console on port 8001 (browsers need a name that the certificate has, and it lacks 127.0.0.1)",
  );
});

test("each dead end names init, and keeps its exit status", async () => {
  await using user = newcomer();
  for (const [words, status] of Object.entries({ server: 2, "help server": 0, status: 3, health: 3 }))
    expect(await user.run(`kvraft ${words}; echo $?`)).toMatch(
      new RegExp(`kvraft init.*\n${status}\n$`, "s"),
    );
  await user.run(printed(await user.run(`kvraft server "it's mine.yml"`), "run"));
  expect(await user.run(`kvraft server --check-config "it's mine.yml"`)).toBe("OK\n");
  expect(await user.run("kvraft config example > all.yml; kvraft server --check-config all.yml")).toBe(
    "OK\n",
  );
});

test("short forms start a server, which refuses a start from another directory", async () => {
  await using user = newcomer();
  await user.run("printf 'servers: [localhost]\\nhttp: 8001\\n' > cfg.yml");
  expect(await user.start("kvraft server cfg.yml")).not.toMatch(/beside| error /);
  await user.stop();
  await user.run("mkdir other; cd other");
  expect(await user.run("kvraft server ../cfg.yml 2>&1 || true")).toContain(
    `To use the other data, set dataDir: "${user.directory}/data/server1"`,
  );
});

test("a member has one row, and a default address has one only if it is a member's", async () => {
  await using user = newcomer();
  const serve = (n: number, flags = "") =>
    user.run(
      `KVRAFT_SERVERS=localhost:500${n} KVRAFT_DATADIR=d${n} kvraft server --me 0 ${flags} 2> log${n} &`,
    );
  const atPrompt = async () =>
    rolesIn(await user.run("printf 'put a 1\\nstatus\\n' | kvraft repl --timeout 60s"));
  await serve(1);
  expect(await atPrompt()).toEqual(["leader"]);
  expect(await user.run("kvraft scrub; echo $?")).toMatch(/^\S+ +sound .*\n0\n$/);
  expect(rolesIn(await user.run("kvraft status -e localhost:5001,localhost:5002"))).toEqual([
    "leader",
    "unlisted",
  ]);
  for (const n of [2, 3]) await serve(n, "--join localhost:5001");
  for (const n of [2, 3])
    expect(await user.run(`kvraft member add localhost:500${n} --timeout 60s`)).toContain("is a voter now");
  expect(await atPrompt()).toHaveLength(3);
  await user.stop();
  expect(await atPrompt()).toEqual([expect.any(String), expect.any(String), "unreachable"]);
});

test("a malformed file stores nothing", async () => {
  await using user = newcomer();
  await user.run("KVRAFT_SERVERS=localhost:5001 kvraft server --me 0 2> log & kvraft health --wait 60s");
  await user.run(`{ echo '{'; seq -f '"k%g": 1,' 20000; echo '"a": 1 "b": 2}'; } > a.json; gzip -k a.json`);
  await user.run(`printf '{"key":"a","value":"1"}\\n{"key":\\n' > a.jsonl`);
  for (const source of ["a.json", "a.json.gz", "- < a.json", "a.jsonl"]) {
    expect(await user.run(`kvraft import ${source}; echo $?`)).toMatch(
      /^kvraft: Cannot import line .*\nkvraft: nothing is stored\n2\n$/,
    );
    expect(await user.run("kvraft list --count")).toBe("0\n");
  }
});

test("dev --listen advertises its address to etcd's clients", async () => {
  await using user = newcomer();
  try {
    await user.run("kvraft dev --detach --nodes 1 --etcd --listen 127.0.0.7");
    expect(await user.run("curl -s -d {} http://127.0.0.7:2379/v3/cluster/member/list")).toContain(
      '"clientURLs":["http://127.0.0.7:2379"]',
    );
  } finally {
    await user.run("kvraft dev --stop");
  }
});

test("one server and its first learner report no failure of other servers", async () => {
  await using user = newcomer();
  await user.start("KVRAFT_SERVERS=localhost kvraft server");
  expect(await user.run("kvraft leader transfer; echo $?")).toMatch(/the only voter.*\n2\n$/);
  // Nothing listens at the address that the learner announces, so the leader's first message never arrives.
  await user.run(
    "KVRAFT_SERVERS=localhost:5003 KVRAFT_LISTEN=127.0.0.1:5002 KVRAFT_DATADIR=d2 kvraft server --join localhost:5001 2> log2 &",
  );
  const status = () => user.run("kvraft status -e 127.0.0.1:5002");
  await until("the learner runs", async () => rolesIn(await status()).includes("follower"));
  expect(await status()).toContain("Joining: If this lasts");
  expect(await status()).not.toContain("NoQuorum");
  expect(await user.run("kvraft leader transfer")).toContain("the only voter");
});

test("at a terminal, an empty list says what it has looked for", async () => {
  await using user = newcomer();
  const typed = (command: string) => user.run(`script -qc "${command}" /dev/null < /dev/null`);
  await user.start("KVRAFT_SERVERS=localhost kvraft server");
  await user.run("kvraft put 'a*' 1; kvraft snapshot save dump.rdb");
  expect(await typed("kvraft list '*'")).toContain("leave out the *");
  expect(await typed("kvraft list 'a*'")).not.toContain("leave out");
  expect(await user.run("kvraft list '*'")).toBe("");
  expect(await typed("kvraft snapshot list .")).toContain("no backups named *.kvraft");
});
