import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { parseEnv } from "node:util";
import { $ } from "bun";
import { TestCa } from "../../../support/certificates.ts";
import { binary } from "../../../support/processes/binary.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import { receiveNotifications, startLogged } from "../../etcd/as-etcd.ts";
import { outputOf } from "../programs.ts";
import { assertIsolated } from "./isolation.ts";

assertIsolated();
afterAll(cleanUp);

const root = process.env["UNPACKED"];
const [unitPath] = new Bun.Glob("**/system/etcd.service").scanSync({ cwd: root, absolute: true });
const valuesOf = (key) => readFileSync(unitPath, "utf8").match(new RegExp(`(?<=^${key}=).*`, "gm")) ?? [];
const etcdctl = (words) =>
  outputOf([`${root}/usr/bin/etcdctl`, "--dial-timeout=30s", "--command-timeout=30s", ...words.split(" ")]);
const user = 117;
let systemd;

beforeAll(async () => {
  await $`install -D -m 755 ${binary} /run/bin/etcd && install -d -m 700 -o ${user} /var/lib/etcd`;
  systemd = await receiveNotifications("/run/notify");
});

/** Does what systemd does with the unit. `added` are the operator's lines in /etc/default/etcd. */
function startUnit(hostName, added = "") {
  const text = [...valuesOf("Environment"), readFileSync(`${root}/etc/default/etcd`, "utf8"), added].join(
    "\n",
  );
  const env = { ...parseEnv(text.replaceAll("%H", hostName)), NOTIFY_SOCKET: "/run/notify" };
  const [program, ...words] = valuesOf("ExecStart")[0]
    .replaceAll(/\$(\w+)/g, (_, name) => env[name])
    .trim()
    .split(/ +/);
  const asUser = [Bun.which("setpriv"), `--reuid=${user}`, `--regid=${user}`, "--clear-groups"];
  const server = startLogged([...asUser, `/run/bin/${basename(program)}`, ...words], { env, cwd: "/" });
  const started = () =>
    systemd.logs(`READY=1 from ${server.child.pid}\n`).catch(() => Promise.reject(new Error(server.log())));
  return { ...server, started };
}

test("the unit hears only its main process", () => {
  expect([valuesOf("Type"), valuesOf("NotifyAccess"), valuesOf("User")]).toEqual([["notify"], [], ["etcd"]]);
});

test("as it is shipped, the unit serves localhost:2379, opens no third port, and keeps its keys", async () => {
  const first = startUnit("PG-Node2");
  await first.started();
  expect(await etcdctl("put a 1")).toBe("OK\n");
  expect(await etcdctl("member list")).toEndWith(
    ", started, PG-Node2, http://localhost:2380, http://localhost:2379, false\n",
  );
  expect((await $`ss -Hltn`.text()).match(/\S+:\d+/g).sort()).toEqual(["127.0.0.1:2379", "127.0.0.1:2380"]);
  await first.kill("SIGTERM");
  expect(first.child.exitCode).toBe(0);
  await using second = startUnit("PG-Node2");
  await second.started();
  expect(await etcdctl("get a")).toBe("a\n1\n");
});

test("with a playbook's variables, members wait for each other, and a peer's name must resolve to its address", async () => {
  const numbers = [1, 2, 3];
  const hosts = (ipOf) => writeFileSync("/etc/hosts", numbers.map((n) => `${ipOf(n)} db${n}\n`).join(""));
  await $`ip address add 10.0.0.1/32 dev lo && mkdir /etc/etcd`;
  const files = await (await TestCa.make("/etc/etcd")).server(["db1", "db2", "db3"]);
  await $`chown -R ${user} /etc/etcd`;
  const start = (n) =>
    startUnit(
      `db${n}`,
      `ETCD_DATA_DIR="/var/lib/etcd/db${n}"
      ETCD_LISTEN_CLIENT_URLS="http://10.0.0.1:${n}2379,http://127.0.0.1:${n}2379"
      ETCD_ADVERTISE_CLIENT_URLS="http://db${n}:${n}2379"
      ETCD_LISTEN_PEER_URLS="https://0.0.0.0:${n}2380"
      ETCD_INITIAL_ADVERTISE_PEER_URLS="https://db${n}:${n}2380"
      ETCD_INITIAL_CLUSTER="${numbers.map((each) => `db${each}=https://db${each}:${each}2380`)}"
      ETCD_INITIAL_CLUSTER_TOKEN="postgres"
      ETCD_INITIAL_ELECTION_TICK_ADVANCE="false"
      ETCD_AUTO_COMPACTION_RETENTION="1"
      ETCD_PEER_CERT_FILE="${files.cert}"
      ETCD_PEER_KEY_FILE="${files.key}"
      ETCD_PEER_TRUSTED_CA_FILE="${files.ca}"
      DAEMON_ARGS="--peer-client-cert-auth --enable-v2=false"`,
    );
  // A dial to these addresses comes from 127.0.0.1.
  hosts((n) => `127.0.1.${n}`);
  const servers = numbers.map(start);
  await servers[0].logs("is not for its address 127.0.0.1");
  await systemd.logs(`EXTEND_TIMEOUT_USEC=90000000 from ${servers[0].child.pid}\n`);
  expect(systemd.log()).not.toContain(`READY=1 from ${servers[0].child.pid}\n`);
  hosts(() => "10.0.0.1");
  await Promise.all(servers.map(({ started }) => started()));
  await etcdctl("--endpoints=db1:12379 put b 2");
  expect(await etcdctl("--endpoints=127.0.0.1:32379 get b")).toBe("b\n2\n");
});
