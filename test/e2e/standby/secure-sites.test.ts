// Goal: secure sites log in to each other, also after their key has changed, and a refused login never looks healthy.
import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../support/processes/processes.ts";
import { SecureSite } from "./secure-sites.ts";

afterAll(cleanUp);

const standbyOf = ({ url }: SecureSite, more = "") => `standby: {of: "${url}"${more}}`;

test("sites that share a key need no other login, and have an error while one lacks the other's first key", async () => {
  await using east = new SecureSite();
  await using west = new SecureSite();
  await Promise.all([east.configure(standbyOf(west)), west.configure(standbyOf(east))]);
  await east.run("sed '/^standby/d' kvraft.yml > alone.yml; kvraft server alone.yml 2> server.txt &");
  east.copyTo(west, "cluster.key");
  await west.start();
  await west.follows(east);
  await east.restart();
  await east.run("kvraft cert key next --dir .");
  east.copyTo(west, "next.key");
  await east.isHealthy();

  await east.useKeys("clusterKey: [next.key]");
  for (const site of [east, west])
    await site.shows("kvraft health || echo fails", /another cluster key.*standby\.urlFile.*^fails/ms);
  await west.useKeys("clusterKey: [next.key]");
  await west.follows(east);
  await east.isHealthy();
  expect(await west.run("kvraft standby promote --yes --timeout 60s")).toContain("promoted: ");
  await east.follows(west);
});

test("a standby with a URL of the shared key's old CA follows after a rotation of the key", async () => {
  await using east = new SecureSite();
  await using west = new SecureSite();
  await Promise.all([east.configure(), west.configure("standby: {urlFile: primary.url}")]);
  await east.start();
  await east.isHealthy();
  await east.run("kvraft user add standby --url > primary.url; kvraft user grant standby admin");
  await east.run("kvraft cert key next --dir .");
  for (const name of ["cluster.key", "next.key", "primary.url"]) east.copyTo(west, name);
  await west.start();
  await west.follows(east);
  for (const keys of ["cluster.key, next.key", "next.key, cluster.key", "next.key"])
    for (const site of [east, west]) await site.useKeys(`clusterKey: [${keys}]`);
  await east.restart();
  await west.follows(east);
  expect(await west.run("cat server.txt")).not.toContain("TLS fails");

  // The standby's own login is a use of the older password, and neither site can ask the other.
  await east.run("kvraft user rotate standby > next.url");
  await east.shows("kvraft user show standby", /in use by .*\n {2}the standby at \S+: not asked/);
  await west.shows("kvraft user show standby", /no use since .*\n {2}the primary at \S+: not asked/);
});

test("a secure standby of an open source is told to set tls: false, and then follows", async () => {
  await using east = new SecureSite();
  await using west = new SecureSite();
  await Promise.all([east.configure(), west.configure(standbyOf(east))]);
  await east.run(`sed -i '/^secure/d' kvraft.yml; export KVRAFT_ENDPOINTS=${east.address}`);
  await Promise.all([east.start(), west.start()]);
  await west.shows("cat server.txt", /standby\.tls: false/);
  await west.setStandby(standbyOf(east, ", tls: false"));
  await west.restart();
  await west.follows(east);
});

test("a file into which a URL is printed is for its owner alone", async () => {
  await using site = new SecureSite();
  await site.configure();
  await site.start();
  await site.isHealthy();
  const modes = await site.run(`umask 022
    kvraft user add app --url > added
    kvraft user rotate app -o json > rotated
    printf 'user rotate app --replace\\nuser add other --url\\n' | kvraft repl > typed
    kvraft user rotate app --finish > finished
    grep -l kvrafts:// added rotated typed finished; stat -c %a added rotated typed finished`);
  expect(await site.run("grep -c kvrafts:// typed")).toBe("2\n");
  expect(modes).toBe("added\nrotated\ntyped\n600\n600\n600\n644\n");
});

test.if(process.getuid() === 0)("no URL is made for another user's file that all can read", async () => {
  await using site = new SecureSite();
  await site.configure();
  await site.start();
  await site.isHealthy();
  const add = "setpriv --bounding-set=-fowner kvraft user add app --url > app.url";
  expect(await site.run(`touch app.url; chown 65534 app.url; chmod 644 app.url; ${add}`)).toContain(
    "chmod 600",
  );
  expect(await site.run(`chmod 600 app.url; ${add}; cat app.url`)).toStartWith("kvrafts://app:");
});
