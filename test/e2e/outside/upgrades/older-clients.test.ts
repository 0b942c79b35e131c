import { afterAll, expect, test } from "bun:test";
import { kvraft } from "../../../support/processes/binary.ts";
import { Cluster } from "../../../support/processes/cluster.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import { startConsole } from "../../console/console-command.ts";
import { previousRelease, programOf } from "../release-programs.ts";

// Goal: the command of the previous release keeps working after the servers were upgraded. Method: its program runs all
// commands that its own help lists against today's server.

afterAll(cleanUp);

/** The commands that talk to no server. */
const local =
  /^(dev|init|server|etcd|cert|doctor|auth reset|env|config|completion|man|licenses|version|help)\b/;

/** A command line, a part of its output, its input, and its exit status. Words in capitals are replaced. */
const steps = [
  ["put a 1", "OK"],
  ["get a", "1"],
  ["repl", "1", "get a\n"],
  ["snapshot save backup.kvraft", "saved 1 key"],
  ["snapshot inspect backup.kvraft", "whole"],
  ["snapshot list .", "backup.kvraft"],
  ["snapshot convert backup.kvraft etcd.db --format etcd", "saved 1 key"],
  ["snapshot restore backup.kvraft server1.yml --data-dir restored", "with 1 key"],
  ["snapshot keygen backup.key", "backup.key"],
  ["snapshot now", "has the setting backup", undefined, 4],
  ["increment a 41", "42"],
  ["cas a 42 swapped", "OK"],
  ["list", "swapped"],
  ["txn", "swapped", "put b 1\nget a\n"],
  ["history a", "42"],
  ["watch a --from 3 --limit 1", "42"],
  ["rollback a --to 3 --yes", "1 key"],
  ["export", '"key":"b"'],
  ["import -", "1 key", '{"key":"c","value":"1"}\n'],
  ["undo 7 --yes", "1 key"],
  ["edit a", /changed/],
  ["compact", /^\d+\n/],
  ["expire a 1h", "OK"],
  ["ttl a", /^3\d{3}/],
  ["persist a", "OK"],
  ["delete a", /OK|1/],
  ["lease grant 1h", /^[0-9a-f]{16}/],
  ["lease renew LEASE", "OK"],
  ["lease list", /[0-9a-f]{16}/],
  ["lease show LEASE", "1h"],
  ["lease revoke LEASE", "OK"],
  ["lock job -- echo held", "held"],
  ["elect job me -- echo leads", "leads"],
  ["status", "leader"],
  ["health", /^healthy/],
  ["top --once", "3 of 3 members"],
  ["du", "(total)"],
  ["scrub", "sound"],
  ["form", "exists already"],
  ["standby verify", "follows no source", undefined, 4],
  ["standby promote --yes", "is no standby", undefined, 4],
  ["standby detach", /detached|no old primary/],
  ["upgrade status", /level/i],
  ["upgrade finalize --yes", /level/i],
  ["bench --seconds 1 --rate 20 --key-count 5", " 0 failed"],
  ["member list", "learner"],
  ["member add SECOND", "voter"],
  ["member promote SECOND", "voter"],
  ["member replace SECOND=THIRD", "no longer a member"],
  ["leader transfer THIRD", "127.0.0.1"],
  ["member remove FIRST", "no longer a member"],
  ["member sync THIRD --yes", "nothing was changed"],
  ["role add shop", "OK"],
  ["role grant shop read motd", "OK"],
  ["role list", "shop"],
  ["role show shop", "motd"],
  ["role revoke shop read motd", "OK"],
  ["role delete shop", "OK"],
  ["user add root", "OK", "first-secret\n"],
  ["user password root", "OK", "long-secret\n"],
  ["user rotate root", "kvraft://root:"],
  ["user grant root admin", "OK"],
  ["user list", "root"],
  ["user show root", "admin"],
  ["auth enable", "OK"],
  ["auth status --user root", "root"],
  ["auth revoke-tokens --user root", "not secure", undefined, 4],
  ["auth disable --user root", "OK"],
  ["user revoke root admin", "OK"],
  ["user delete root", "OK"],
];

test(`all commands of version ${previousRelease} work with today's servers`, async () => {
  await using cluster = await Cluster.start({ nodes: 1, timings: {} });
  for (const index of [cluster.add(), cluster.add()]) cluster.join(index, 0);
  await cluster.awaitEqual();
  const binary = await programOf(previousRelease);
  const help = (await kvraft(["help", "--all"], { binary })).stdout.split("\nFlags")[0];
  const commands = help.match(/(?<=^ {2})[a-z]+( [a-z-]+)?/gm).filter((name) => !local.test(name));
  const commandOf = (line) => commands.find((name) => `${line} `.startsWith(`${name} `));
  const known = steps.filter(([line]) => commandOf(line) !== undefined);
  const covered = [...known.map(([line]) => commandOf(line)), "locks", "console"];
  expect(covered.sort()).toEqual(commands.toSorted());

  const words = { FIRST: cluster.address(0), SECOND: cluster.address(1), THIRD: cluster.address(2) };
  for (const [line, output, stdin, status = 0] of known) {
    const args = line.replace(/[A-Z]{5,}/g, (word) => words[word]).split(" ");
    const env = args.includes("--user") ? { KVRAFT_PASSWORD: "long-secret" } : { VISUAL: "true" };
    const { code, stdout, stderr } = await cluster.cli(args, { binary, stdin, env });
    expect(code, `${line}: ${stderr}`).toBe(status);
    expect(stdout + stderr, line).toMatch(output);
    if (line.startsWith("lease grant")) words.LEASE = stdout.trim();
  }

  const locks = await cluster.cli(["lock", "held-job", "--", binary, "-e", words.THIRD, "locks"]);
  expect(locks.stdout).toContain("held-job");

  const { origin, token } = await startConsole(["-e", words.THIRD], {}, binary);
  const response = await fetch(`${origin}/v1/kv/b`, { headers: { Authorization: `Bearer ${token}` } });
  expect(await response.text()).toBe("1");
}, 180_000);
