import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { version } from "../../package.json";
import { buildArtifacts, manualBlocks } from "../e2e/outside/artifacts.ts";
import { binary } from "../support/processes/binary.ts";
import { cleanUp } from "../support/processes/processes.ts";
import { Guest } from "./guest.ts";

// Goal: under systemd, a package installs, upgrades and leaves as the manual says. The rpm runs on the guest's Debian, too.

afterAll(cleanUp);

let guest: Guest;
const client = "kvraft -e db1:5001 --timeout 5m";
const unit = (property: string) => guest.run(`systemctl show -P ${property} kvraft`);

beforeAll(async () => {
  const built = [
    await buildArtifacts("packages"),
    await buildArtifacts("packages", [binary], { REVISION: "2" }),
  ];
  guest = await Guest.start({
    files: built.flatMap((out) => readdirSync(out).map((name) => `${out}/${name}`)),
  });
}, 1_800_000);

const rpmOf = (revision: number) => `rpm -U --nodeps kvraft-${version}-${revision}.x86_64.rpm`;
const [aptInstall] = manualBlocks("Package");

describe.each([
  {
    format: "deb",
    install: aptInstall,
    upgrade: aptInstall.replace("-1_", "-2_"),
    remove: "apt purge -y kvraft",
  },
  { format: "rpm", install: rpmOf(1), upgrade: rpmOf(2), remove: "rpm -e kvraft" },
])("the $format", ({ install, upgrade, remove }) => {
  test("installs its user and starts nothing, and the manual's commands then start a server", async () => {
    await guest.run(`rm -rf /etc/kvraft /var/lib/kvraft; userdel kvraft || true; cd /opt; ${install}`);
    expect([await unit("ActiveState"), await unit("UnitFileState")]).toEqual(["inactive", "disabled"]);
    expect(await guest.run("stat -c '%U:%G %a' /var/lib/kvraft")).toBe("kvraft:kvraft 700");
    const commands = manualBlocks("systemd").join("").replace("db1,db2,db3", "db1");
    const patient = commands.replace("2m", "5m").replace("--url", "--url --timeout 5m");
    expect(await guest.run(patient)).toContain("kvrafts://shop:");
    await guest.run(`${client} put a 1`);
    expect(await guest.run("stat -c '%U %a' /etc/kvraft/cluster.key")).toBe("kvraft 600");
    await expect(guest.run(`runuser -u nobody -- ${client} get a`)).rejects.toThrow("this server is secure");
    expect(await guest.run("readlink /proc/$(systemctl show -P MainPID kvraft)/exe")).toBe("/usr/bin/kvraft");
  });

  test("is upgraded without a stop or a restart of the server", async () => {
    const before = await unit("MainPID");
    expect(await guest.run(`cd /opt; ${upgrade}`)).toContain("still runs the previous binary");
    expect([await unit("MainPID"), await unit("UnitFileState")]).toEqual([before, "enabled"]);
    expect(await guest.run(`readlink /proc/${before}/exe`)).toEndWith("(deleted)");
    expect(await guest.run(`systemctl restart kvraft; ${client} get a 2> /dev/null`)).toBe("1");
  });

  test("says at an upgrade why the server would not start again, such as a missing choice of secure", async () => {
    const script = await Bun.file("ops/release/packages/postinstall.sh").text();
    const configure = () => guest.run(`sh 2>&1 << 'SCRIPT'\n${script}SCRIPT`);
    const override = "/etc/systemd/system/kvraft.service.d";
    expect(await configure()).not.toContain("start again");
    await guest.run("sed -i.secure /^secure:/d /etc/kvraft/kvraft.yml");
    expect(await configure()).toMatch(/may not start again.*secure is missing.* KVRAFT_SECURE=false\n/s);
    await guest.run(`mkdir ${override}
      printf '[Service]\\nEnvironment=KVRAFT_SECURE=false\\n' > ${override}/override.conf`);
    expect(await configure()).not.toContain("start again");
    await guest.run(`echo 'KVRAFT_SECURE="false"' > '/etc/kvraft/the variables'
      printf '[Service]\\nEnvironmentFile=/etc/kvraft/the variables\\nEnvironmentFile=-/absent\\n' > ${override}/override.conf`);
    expect(await configure()).not.toContain("start again");
    await guest.run("echo backup: >> /etc/kvraft/kvraft.yml");
    expect(await configure()).toMatch(/may not start again.*backup/s);
    await guest.run(`rm -r ${override}; mv /etc/kvraft/kvraft.yml{.secure,}; systemctl daemon-reload`);
  });

  test("stops the server at its removal, and leaves the data and the configuration to the next installation", async () => {
    await guest.run(remove);
    expect([await unit("LoadState"), await unit("MainPID")]).toEqual(["not-found", "0"]);
    expect(await guest.run("find /usr /etc/systemd -name '*kvraft*'")).toBe("");
    await guest.run(`cd /opt; ${install}\nsystemctl start kvraft`);
    expect(await guest.run(`${client} get a 2> /dev/null`)).toBe("1");
    await guest.run(remove);
  });
});
