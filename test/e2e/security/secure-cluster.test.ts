// Goal: one key secures a cluster, and a machine without credentials gets nothing from it.
import { afterAll, describe, expect, test } from "bun:test";
import { protocolsAdvice } from "../../../src/config/main-port.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { canMakeMachines } from "../stock/machines.ts";
import { secret, secureMachines, whatStrangerGets } from "./secure-machines.ts";

afterAll(cleanUp);

const init = "kvraft init --servers db1,db2,db3 --http 0.0.0.0:8001 --etcd 0.0.0.0:2379 --yes";
const alone = (more = "") =>
  `servers: [db1]\nlisten: 0.0.0.0:5001\nhttp: 0.0.0.0:8001\netcd: 0.0.0.0:2379\ndataDir: data\n${more}`;
const secure = "secure: true\nclusterKey: cluster.key\n";
const newKey = "kvraft cert key --dir .";
const patiently = "--timeout 60s";
const passwordOf = (url) => /:(\w+)@/.exec(url)[1];

describe.skipIf(!canMakeMachines)("a cluster from init", () => {
  test("serves nobody without credentials, also while it forms, and gives an application only its prefix", async () => {
    const { db1, db2, db3, stranger, servers, copy } = await secureMachines();
    await db1.run(init);
    for (const other of [db2, db3]) copy(db1, other, "kvraft.yml", "cluster.key");
    await db1.start();
    expect(await whatStrangerGets(stranger)).toEqual([]);
    expect(await db1.run("kvraft status")).toContain("no member of a cluster yet");
    await Promise.all([db2.start(), db3.start()]);
    expect(await db2.run(`kvraft put secret ${secret} ${patiently}`)).toBe("OK\n");
    expect(await db3.run("kvraft get secret -e db1; kvraft history secret --long")).toMatch(
      /^hunter2\n.*cluster-key/s,
    );
    expect(await whatStrangerGets(stranger)).toEqual([]);
    expect(await stranger.run("kvraft get secret -e db1")).toContain(
      "kvraft user add NAME --prefix PREFIX --url",
    );

    const url = (await db1.run("kvraft user add shop --prefix shop/ --url")).trim();
    expect(url).toMatch(/^kvrafts:\/\/shop:\w{24}@db1,db2,db3\?ca=[\w-]{400,560}$/);
    await stranger.run(`export KVRAFT_URL='${url}'; kvraft cert export > ca.crt`);
    expect(await stranger.run("kvraft put shop/a 1; kvraft get shop/a")).toBe("OK\n1\n");
    for (const command of ["get secret", "snapshot save all.kvraft", "user list", "member remove db3:5001"])
      expect(await stranger.run(`kvraft ${command}; echo $?`)).toMatch(/"shop" does not have.*\n4\n$/s);
    const curl = `curl -s --cacert ca.crt -u shop:${passwordOf(url)} https://db2:8001/v1/kv`;
    expect(await stranger.run(`${curl}/shop/a`)).toContain("1");
    expect(await stranger.run(`${curl.replace("8001", "5001")}/shop/a`)).toBe("1");
    expect(await stranger.run(`${curl}/secret`)).toContain("ErrPermission");
    expect(
      await stranger.run("curl -s --cacert ca.crt -w %{http_code} -o /dev/null https://db3:8001/readyz"),
    ).toBe("200");
    const shown = await stranger.run(
      "kvraft config show; KVRAFT_URL=$(echo $KVRAFT_URL | head -c -9) kvraft get a; kvraft -e $KVRAFT_URL get a",
    );
    expect(shown).toContain("its ca is incomplete");

    for (const command of ["auth disable", "user delete cluster-key", "user revoke cluster-key admin"])
      expect(await db1.run(`kvraft ${command}; echo $?`)).toMatch(/Permission denied.*\n4\n$/s);
    expect(await db1.run("echo pw | kvraft user password cluster-key")).toContain("cannot be changed");
    for (const text of [shown, ...servers.map((server) => server.read("log"))]) {
      expect(text).not.toContain(passwordOf(url));
      expect(text).not.toContain(db1.read("cluster.key").trim());
    }
  }, 180_000);

  test("admits a new member with its key, and names the file to copy to one with another key", async () => {
    const { db1, db2, copy } = await secureMachines();
    db1.write("kvraft.yml", alone(secure));
    await db1.run(newKey);
    await db1.start();
    await db1.run(`kvraft put secret ${secret} ${patiently}`);
    const joiner = "me: 1\nservers: [db1, db2]\nlisten: 0.0.0.0:5001\ndataDir: data\n";
    db2.write("kvraft.yml", joiner + secure);
    await db2.run(newKey);
    expect(await db2.run("kvraft get secret -e db1")).toContain('another cluster key than "cluster.key"');
    await db2.start("kvraft.yml --join db1:5001");
    expect(await db2.waitForLog("another cluster key")).toContain("copy that file");
    await db2.stop();
    db2.write("open.yml", `${joiner}secure: false\nclusterKey: cluster.key\n`);
    copy(db1, db2, "cluster.key");
    await db2.start("open.yml --join db1:5001");
    await db2.waitForLog("this server is secure, and the dialling server is not");
    await db2.stop();
    await db2.start("kvraft.yml --join db1:5001");
    await db2.waitForLog(" ready:");
    expect(
      await db2.run(
        `kvraft member add db2:5001 ${patiently} &> /dev/null; kvraft get secret --stale -e db2 2> /dev/null`,
      ),
    ).toEndWith(`${secret}\n`);
    expect(await db1.run("kvraft health")).toContain("2 of 2");
  }, 120_000);

  test("is closed after the restore of an open cluster's backup, in which cluster-key had a password", async () => {
    const { db1, stranger } = await secureMachines();
    db1.write("open.yml", alone("secure: false\n").replace("dataDir: data", "dataDir: open"));
    await db1.start("open.yml");
    await db1.run(`kvraft put secret ${secret} ${patiently}; echo pw | kvraft user add cluster-key`);
    await db1.run("kvraft snapshot save open.kvraft");
    // The control: an open server lets these attempts succeed.
    expect(await stranger.run("kvraft -e db1 get secret")).toBe(`${secret}\n`);
    await db1.stop();
    db1.write("kvraft.yml", alone(secure));
    await db1.run(`${newKey}; kvraft snapshot restore open.kvraft kvraft.yml`);
    await db1.start();
    expect(await whatStrangerGets(stranger)).toEqual([]);
    expect(await db1.run(`kvraft get secret ${patiently}`)).toBe(`${secret}\n`);
    const login = "KVRAFT_PASSWORD=pw kvraft -e db1 --insecure-skip-verify --user cluster-key get secret";
    expect(await stranger.run(login)).toContain("The name or the password is wrong");
  }, 120_000);

  test("has a standby that needs one URL, is closed too, and takes over", async () => {
    const { db1, db2, stranger, copy } = await secureMachines();
    const standbyOf = (more) => `standby: {urlFile: primary.url${more}}\n`;
    db1.write("kvraft.yml", alone(secure).replace("[db1]", "[db2]"));
    copy(db1, db2, "kvraft.yml");
    db1.write("kvraft.yml", alone(secure) + standbyOf(""));
    for (const server of [db1, db2]) await server.run(newKey);
    await db2.start();
    await db2.run(`kvraft put secret ${secret} ${patiently}; kvraft user add standby --url > primary.url`);
    const url = (
      await db2.run("kvraft user grant standby admin > /dev/null; kvraft user add app --prefix a/ --url")
    ).trim();
    copy(db2, db1, "primary.url");
    await db1.start();
    expect(await whatStrangerGets(stranger)).toEqual([]);
    expect(await db1.run(`kvraft get secret ${patiently}`)).toBe(`${secret}\n`);
    expect(await stranger.run(`KVRAFT_URL='${url}' kvraft -e db1 get a/b`)).toContain(
      "not signed by a trusted CA",
    );

    await db1.run("kvraft cert export > standby.crt");
    copy(db1, db2, "standby.crt");
    await db2.stop();
    db2.write("kvraft.yml", db2.read("kvraft.yml") + standbyOf(", of: kvraft://db1:5001, ca: standby.crt"));
    await db2.start();
    await db2.run(`kvraft put last 1 ${patiently}`);
    await db1.run(`until kvraft standby promote --yes ${patiently}; do sleep 0.2; done`);
    expect(await db1.run(`kvraft put after 2 ${patiently}; kvraft get last`)).toBe("OK\n1\n");
    expect(await db2.run("until kvraft get after --stale 2> /dev/null; do sleep 0.1; done")).toBe("2\n");
    for (const server of [db1, db2])
      expect(server.read("log")).not.toContain(passwordOf(db1.read("primary.url")));
  }, 180_000);

  test("replaces its key while it serves, and then refuses the old key and the old URL", async () => {
    const { db1, db2, db3, stranger, servers, copy } = await secureMachines();
    await db1.run(`${init}; kvraft cert key next --dir .`);
    for (const other of [db2, db3]) copy(db1, other, "kvraft.yml", "cluster.key", "next.key");
    await Promise.all(servers.map((server) => server.start()));
    const oldUrl = (await db1.run(`kvraft user add old --prefix a/ --url ${patiently}`)).trim();
    await db1.run("cp kvraft.yml old.yml");
    const useKeys = async (keys) => {
      for (const server of servers)
        await server.run(`sed -i 's|^clusterKey:.*|clusterKey: [${keys}]|' kvraft.yml; : > log; kill -HUP $server
          until grep -q 'reloaded the files of clusterKey' log; do sleep 0.1; done`);
    };
    const put = (url) => stranger.run(`KVRAFT_URL='${url}' kvraft put a/b 1 ${patiently}`);
    await useKeys("cluster.key, next.key");
    expect(await put(oldUrl)).toBe("OK\n");
    const url = (await db2.run("kvraft user add new --prefix a/ --url")).trim();
    for (const keys of ["next.key, cluster.key", "next.key"]) {
      await useKeys(keys);
      expect(await put(url)).toBe("OK\n");
    }
    expect(await put(oldUrl)).toContain("not signed by a trusted CA");
    expect(await db1.run("kvraft get a/b -c old.yml")).toContain("another cluster key");
    expect(await db3.run(`kvraft get a/b ${patiently}`)).toBe("1\n");
  }, 120_000);

  test("follows the runbook for a leaked key, after which the old key and all old tokens give nothing", async () => {
    const { db1, stranger, copy } = await secureMachines();
    db1.write("kvraft.yml", alone(secure));
    await db1.run(newKey);
    await db1.start();
    await db1.run(
      `kvraft put secret ${secret} ${patiently}; echo pw | kvraft user add root; kvraft user grant root admin`,
    );
    const login = `curl -ksf https://db1:8001/v1/login -H content-type:application/json -d '{"user":"root","password":"pw"}'`;
    const { token } = JSON.parse(await stranger.run(login));
    copy(db1, stranger, "kvraft.yml", "cluster.key");
    const withKey = "kvraft -c kvraft.yml get secret --timeout 2s";
    const withToken = `curl -ks -H 'authorization: Bearer ${token}' https://db1:8001/v1/kv/secret`;
    for (const attempt of [withKey, withToken]) expect(await stranger.run(attempt)).toContain(secret);
    await stranger.run(
      "kvraft -c kvraft.yml watch secret --from 2 &> watched & until [ -s watched ]; do sleep 0.1; done",
    );

    await db1.run("kvraft cert key next --dir . && mv next.key cluster.key");
    await db1.waitForLog("its cluster key is not listed any more");
    await db1.run(`kvraft put secret later ${patiently}`);
    await db1.stop();
    await db1.run("kvraft auth reset data");
    await db1.start();
    await db1.waitForLog("has ended all tokens");
    expect(await db1.run(`kvraft put secret ${secret} ${patiently}; kvraft auth status -o json`)).toContain(
      '"enabled":true',
    );
    expect(await stranger.run(withKey)).toContain("another cluster key");
    expect(await stranger.run(withToken)).toContain("ErrUnauthenticated");
    expect(stranger.read("watched")).not.toContain("later");
  }, 120_000);

  test("revokes the tokens of all ports on all members while it runs, if an administrator asks", async () => {
    const { db1, db2, db3, stranger, servers, copy } = await secureMachines();
    await db1.run(init);
    for (const other of [db2, db3]) copy(db1, other, "kvraft.yml", "cluster.key");
    await Promise.all(servers.map((server) => server.start()));
    const url = (await db1.run(`kvraft user add shop --prefix shop/ --url ${patiently}`)).trim();
    const asShop = (words) => stranger.run(`KVRAFT_URL='${url}' kvraft ${words} ${patiently}`);
    await asShop(`put shop/a ${secret}`);
    const login = `{"name":"shop","password":"${passwordOf(url)}"}`;
    const logIn = async () =>
      JSON.parse(await stranger.run(`curl -ks https://db1:2379/v3/auth/authenticate -d '${login}'`)).token;
    const acceptances = async (token) => {
      const answers = await stranger.run(`for host in db1 db2 db3; do
        curl -ks -H 'authorization: Bearer ${token}' https://$host:8001/v1/kv/shop/a
        curl -ks -H 'authorization: ${token}' https://$host:2379/v3/kv/range -d '{"key":"${btoa("shop/a")}"}'; done`);
      return answers.match(new RegExp(`${secret}|${btoa(secret)}`, "g"))?.length ?? 0;
    };
    let token = await logIn();
    expect(await asShop("auth revoke-tokens")).toContain('"shop" does not have the role admin');
    for (const server of servers) {
      expect(await acceptances(token)).toBe(6);
      expect(await server.run(`kvraft auth revoke-tokens -o json ${patiently}`)).toBe('{"ok":true}\n');
      // A read makes each member apply the revocation.
      for (const host of ["db1", "db2", "db3"])
        expect(await asShop(`get shop/a -e ${host}`)).toBe(`${secret}\n`);
      expect(await acceptances(token)).toBe(0);
      token = await logIn();
    }
    expect(await whatStrangerGets(stranger)).toEqual([]);
  }, 180_000);

  test("is opened by the steps that its refusals name, also if no administrator was added in time", async () => {
    const { db1 } = await secureMachines();
    const restartWith = async (settings) => {
      await db1.stop();
      db1.write("kvraft.yml", alone(settings));
      await db1.start();
    };
    db1.write("kvraft.yml", alone(secure));
    await db1.run(newKey);
    await db1.start();
    const disable = `kvraft auth disable ${patiently}`;
    expect(await db1.run(disable)).toMatch(/add an administrator with a password.*certificateHosts/);
    await restartWith("secure: false\n");
    expect(await db1.run(disable)).toMatch(
      /only administrator is the holder.*"secure: true".*kvraft auth reset/,
    );
    await restartWith(secure);
    await db1.run(`echo pw | kvraft user add root ${patiently}; kvraft user grant root admin`);
    await restartWith("secure: false\n");
    expect(await db1.run(disable)).toContain("log in with a name and a password");
    const asRoot = "KVRAFT_USER=root KVRAFT_PASSWORD=pw";
    expect(await db1.run(`${asRoot} kvraft auth revoke-tokens ${patiently}; echo $?`)).toMatch(
      /not secure.*\n4\n$/s,
    );
    expect(await db1.run(`${asRoot} ${disable}; kvraft put a 1`)).toBe("OK\nOK\n");
  }, 120_000);

  test("shows the operator's own certificate to clients, and needs no second port for that", async () => {
    const { db1, db2, db3, stranger, servers, copy } = await secureMachines();
    await db1.run(`${init}; kvraft cert ca --dir .; kvraft cert server db1 db2 db3 --dir .
      echo 'tls: {cert: db1.crt, key: db1.key}' >> kvraft.yml`);
    for (const other of [db2, db3]) copy(db1, other, "kvraft.yml", "cluster.key", "db1.crt", "db1.key");
    await Promise.all(servers.map((server) => server.start()));
    expect(await db2.run(`kvraft put secret ${secret} ${patiently}`)).toBe("OK\n");
    expect(await db1.run("kvraft user add shop --prefix shop/ --url")).toContain("with --cacert");
    const url = (await db1.run("kvraft user add shop --prefix shop/ --url --cacert ca.crt")).trim();
    expect(await stranger.run(`KVRAFT_URL='${url}' kvraft put shop/a 1`)).toBe("OK\n");
    expect(await whatStrangerGets(stranger)).toEqual([]);
  }, 120_000);
});

describe.skipIf(!canMakeMachines)("without secure: true", () => {
  test("a server that other machines could use stops with both remedies, and an upgraded one names the variable", async () => {
    const { db1 } = await secureMachines();
    db1.write("kvraft.yml", alone());
    for (const flag of ["", "--check-config"])
      expect(await db1.run(`kvraft server kvraft.yml ${flag}; echo $?`)).toMatch(
        /secure: true.*secure: false\n2\n$/s,
      );
    await db1.run("export KVRAFT_SECURE=false");
    await db1.start();
    expect(await db1.run(`kvraft put a 1 ${patiently}`)).toBe("OK\n");
    await db1.stop();
    expect(await db1.run("env -u KVRAFT_SECURE kvraft server kvraft.yml; echo $?")).toMatch(
      / KVRAFT_SECURE=false\n.*\n2\n$/s,
    );
    db1.write("kvraft.yml", alone(secure));
    expect(await db1.run("kvraft server kvraft.yml; echo $?")).toMatch(/the file has secure: true.*\n2\n$/s);
  }, 60_000);

  test("the main port offers other machines no protocol that only loopback has", async () => {
    const { db1, stranger } = await secureMachines();
    db1.write("kvraft.yml", "servers: [db1]\nlisten: 0.0.0.0:5001\nhttp: 8001\netcd: 2379\nsecure: false\n");
    await db1.start();
    await db1.run(`kvraft put secret ${secret} ${patiently}`);
    const ask = (request: string) =>
      stranger.run(`curl -s -m 10 -w %{http_code} http://db1:5001${request}; echo`);
    const error = {
      code: "NoPath",
      message: `This port does not speak HTTP; ${protocolsAdvice}`,
      outcome: "refused",
    };
    for (const request of ["/v1/kv/secret", "/version", "/v3/kv/put -d {}"])
      expect(await ask(request)).toBe(`${JSON.stringify({ error })}\n404\n`);
    expect(await ask("/version --http2-prior-knowledge")).toBe("000\n");
  }, 60_000);

  test("a name below localhost counts as loopback only where it leads there", async () => {
    const { db1 } = await secureMachines();
    await db1.run("printf '10.9.0.1 far.localhost\\n127.0.0.1 near.localhost\\n' >> /etc/hosts");
    db1.write("far.yml", "servers: [far.localhost]\ndataDir: data\n");
    for (const flag of ["--check-config", ""])
      expect(await db1.run(`timeout 30 kvraft server far.yml ${flag}; echo $?`)).toMatch(
        /reach far.localhost:5001.*\n2\n$/s,
      );
    db1.write("kvraft.yml", "servers: [near.localhost]\ndataDir: data\n");
    await db1.start();
    expect(await db1.run(`kvraft put a 1 ${patiently}`)).toBe("OK\n");
  }, 90_000);

  test("authentication cannot be bypassed by joining", async () => {
    const { db1, db2, db3 } = await secureMachines();
    const enable = "echo pw | kvraft user add root; kvraft user grant root admin; kvraft auth enable";
    db1.write("kvraft.yml", alone("secure: false\n"));
    await db1.start();
    expect(await db1.run(`kvraft put a 1 ${patiently}; ${enable}`)).toBe("OK\n".repeat(4));
    db2.write("kvraft.yml", "me: 1\nservers: [db1, db2]\nsecure: false\ndataDir: joining\n");
    expect(await db2.run("kvraft server kvraft.yml --join db1:5001; echo $?")).toMatch(
      /takes no members.*\n2\n$/s,
    );

    for (const server of [db2, db3]) {
      server.write("kvraft.yml", "me: hostname\nservers: [db2, db3]\nlisten: 0.0.0.0:5001\nsecure: false\n");
      await server.start();
    }
    expect(await db2.run(`kvraft put a 1 ${patiently}; ${enable}`)).toContain(
      "any machine can join this cluster",
    );
  }, 60_000);
});
