/** Three machines for a secure cluster, and a fourth that has no credentials. */

import { expect } from "bun:test";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "../../support/processes/processes.ts";
import { shellOn } from "../stock/machine-shell.ts";
import { makeMachines, otherMachines, profiles } from "../stock/machines.ts";

export const secret = "hunter2";

function shellAndFilesOn(machine) {
  const shell = shellOn(machine, "no_proxy=*");
  const path = (name) => join(machine.directory, name);
  return {
    path,
    run: (command) => shell.run(command),
    read: (name) => readFileSync(path(name), "utf8"),
    write: (name, text) => writeFileSync(path(name), text),
  };
}

export async function secureMachines() {
  const machines = await makeMachines(profiles.Debian, 4, otherMachines(4));
  const [db1, db2, db3, stranger] = machines.map((machine) => {
    const shell = shellAndFilesOn(machine);
    return {
      ...machine,
      ...shell,
      launcher: machine.launcher,
      /** Returns when the ports are open, or the start has failed. */
      start: (words = "kvraft.yml", program = "kvraft") =>
        shell.run(`: > log; ${program} server ${words} 2> log & server=$!
          until grep -q 'listens on\\| error ' log; do sleep 0.1; done`),
      waitForLog: (text) => shell.run(`until grep -q '${text}' log; do sleep 0.1; done; cat log`),
      stop: () => shell.run("kill $server; wait $server"),
    };
  });
  /** Copies files as scp does between home directories, which here have a path of their own on each machine. */
  const copy = (from, to, ...names) => {
    for (const name of names) {
      copyFileSync(from.path(name), to.path(name));
      if (name.endsWith(".yml")) to.write(name, from.read(name).replaceAll(from.directory, to.directory));
    }
  };
  return { db1, db2, db3, stranger, servers: [db1, db2, db3], copy };
}

const commands = [
  ...["get secret", "get secret --stale", "list", "put stranger 1", "delete secret", "compact --yes", "du"],
  ...[
    "snapshot save stolen.kvraft",
    "member list",
    "user list",
    "user add thief --url",
    "auth disable",
    "auth revoke-tokens",
    "form",
  ],
  ...["lock l -- true", "history secret", "export -"],
];
const httpPaths = [
  "kv/secret",
  "kv/secret?stale=true",
  "kv?prefix=",
  "status",
  "snapshot",
  "members",
  "users",
];
const etcdCalls = {
  "kv/range": '{"key":"c2VjcmV0","serializable":true}',
  "kv/put": '{"key":"eA==","value":"eA=="}',
  "kv/compaction": '{"revision":2}',
  "lease/grant": '{"TTL":60}',
  "lease/leases": "{}",
  "maintenance/snapshot": "{}",
  "maintenance/status": "{}",
  "maintenance/hash": "{}",
  "cluster/member/list": "{}",
  "cluster/member/add": '{"peerURLs":["http://10.9.0.4:2380"]}',
  "auth/user/add": '{"name":"thief","password":"x"}',
  "auth/disable": "{}",
};

/** A machine without credentials in another network of a test. `launcher` runs a command there. */
export function strangerOn(launcher: readonly string[]) {
  return shellAndFilesOn({ directory: temporaryDirectory(), launcher });
}

/** Tries each port of `host` without credentials, with and without TLS. Returns what has succeeded. */
export async function whatStrangerGets(stranger, { host = "db1", http = 8001, etcd = 2379 } = {}) {
  const attempts = [
    ...["", " --insecure-skip-verify"].flatMap((flag) =>
      commands.map((command) => `kvraft -e ${host} --timeout 700ms${flag} ${command}`),
    ),
    ...["http", "https"].flatMap((scheme) => [
      // main-port.test.ts tries every route and method there.
      `curl -ksf -m 10 ${scheme}://${host}:5001/v1/kv/secret`,
      `curl -ksf -m 10 ${scheme}://${host}:5001/metrics`,
      `curl -ksf -m 3 -d '${etcdCalls["kv/range"]}' ${scheme}://${host}:5001/v3/kv/range`,
      ...httpPaths.map((path) => `curl -ksf -m 10 '${scheme}://${host}:${http}/v1/${path}'`),
      `curl -ksf -m 10 -X PUT -d 1 ${scheme}://${host}:${http}/v1/kv/stranger`,
      // The gateway reports the error of a stream in its body.
      ...Object.entries(etcdCalls).map(
        ([path, body]) =>
          `curl -ksf -m 3 -d '${body}' ${scheme}://${host}:${etcd}/v3/${path} | grep -v '^{"error"'`,
      ),
    ]),
  ];
  stranger.write("attempts", attempts.join("\0"));
  const output = await stranger.run(
    `: > tried; xargs -0 -P 8 -n 1 sh -c 'sh -c "$0" >> tried 2>&1 && echo "$0"; true' < attempts`,
  );
  expect(stranger.read("tried")).toContain("this server is secure");
  expect(stranger.read("tried")).not.toContain(secret);
  expect(stranger.read("tried").match(/.*\n.*Usage:.*/g)).toBeNull();
  return output.split("\n").filter(Boolean);
}
