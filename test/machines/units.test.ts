import { afterAll, beforeAll, expect, test } from "bun:test";
import { resolve } from "node:path";
import { $ } from "bun";
import { version } from "../../package.json";
import { manualBlocks } from "../e2e/outside/artifacts.ts";
import { binary } from "../support/processes/binary.ts";
import { cleanUp, temporaryDirectory } from "../support/processes/processes.ts";
import { Guest, startServer } from "./guest.ts";

let guest;
beforeAll(async () => {
  const [cwd, name] = [temporaryDirectory(), `kvraft-${version}-linux-x64`];
  await $`mkdir download ${name} && cp -rL ${binary} ${resolve("ops")} ${name} && cp ${name}/ops/install.sh download
    tar -c ${name} | gzip -1 > download/${name}.tar.gz && cd download && sha256sum *.gz > SHA256SUMS`.cwd(
    cwd,
  );
  guest = await Guest.start({ files: [`${cwd}/download`] });
});
afterAll(cleanUp);

const crash = (unit) => `systemctl kill -s KILL ${unit}
  until [ $(systemctl show -P NRestarts ${unit}) = 1 ] && systemctl -q is-active ${unit}; do sleep 1; done`;
const stop = (unit) => `systemctl stop ${unit}; systemctl show -P Result ${unit}`;

test("kvraft's unit starts as the manual says, reloads, outlives a crash, and gives up on a bad configuration", async () => {
  const commands = [...manualBlocks("Binary"), ...manualBlocks("systemd").slice(0, 2)].join("");
  const client = "kvraft -e db1:5001 --timeout 5m";
  await guest.run(`cd /opt/download
    ${commands.replace("db1,db2,db3", "db1:5001,db1:5002,db1:5003 --me 0")}
    for me in 1 2; do
      systemd-run -q -u peer$me -p Type=notify -E KVRAFT_LISTEN=127.0.0.1:$((5001 + me)) -E KVRAFT_DATADIR=/srv/$me \\
        -E KVRAFT_HTTP_LISTEN=127.0.0.1:$((8001 + me)) kvraft server /etc/kvraft/kvraft.yml --me $me
    done
    ${client} form
    ${client} put a 1
    echo 'logLevel: debug' >> /etc/kvraft/kvraft.yml
    systemctl reload kvraft
    until grep -q 'logLevel: info .* debug' <(journalctl -a -u kvraft); do sleep 1; done
    ${crash("kvraft")}`);
  expect(await guest.run(`${client} get a; systemctl stop peer1 peer2`)).toBe("1");
  await expect(
    guest.run("echo 'typo: 1' >> /etc/kvraft/kvraft.yml; systemctl reload kvraft"),
  ).rejects.toThrow("Job for kvraft.service failed");
  expect(await guest.run(`systemctl is-active kvraft; ${stop("kvraft")}`)).toBe("active\nsuccess");
  expect(await guest.run("systemctl start kvraft 2> /dev/null || systemctl show -P SubState kvraft")).toBe(
    "failed",
  );
});

test("Debian's unit of etcd starts, outlives a crash, and stops", async () => {
  await guest.run(`systemctl start etcd; etcdctl put a 1; ${crash("etcd")}`);
  expect(await guest.run(`etcdctl get a; ${stop("etcd")}`)).toBe("a\n1\nsuccess");
  expect(await guest.run("stat -c '%U %F' /var/lib/etcd/default/member/snap/db")).toBe("etcd directory");
});

test("under SystemCallFilter=~@resources, a server flushes, merges and makes backups", async () => {
  const filter = "-p SystemCallFilter=@system-service -p SystemCallFilter='~@resources @privileged'";
  await guest.run(`mkdir /srv/backups
    ${startServer("/srv/filtered", `${filter} -E KVRAFT_BACKUP_TO=/srv/backups -E KVRAFT_BACKUP_EVERY=1m`)}
    etcdctl put a 1; etcdctl defrag; etcdctl snapshot save /srv/snapshot
    until ls /srv/backups/*.kvraft; do systemctl -q is-active server; sleep 1; done`);
  expect(await guest.run("systemctl stop server; journalctl --sync; journalctl -u server")).toContain(
    "Deactivated successfully",
  );
});
