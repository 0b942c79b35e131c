/** The bulk paths, in the order in which they run on one server. Those that change its data come last. */
import { expect } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import type { KVClient } from "../../../../src/client/kv-client.ts";
import { until } from "../../../support/wait.ts";
import { awaitFollowing, nameSource } from "../../standby/sites.ts";
import type { LimitedCluster } from "../cgroups.ts";

export const timeoutMs = 1_200_000;

export interface Stage {
  readonly source: LimitedCluster;
  /** An empty server, which is stopped after the path. */
  readonly other: LimitedCluster;
  readonly client: KVClient;
  /** A directory that all paths share. */
  readonly directory: string;
  readonly key: string;
  readonly eventCount: number;
  /** The revision after the shape was written. */
  readonly revision: number;
  /** Runs a command on the source. It must succeed, or print `refusal`. */
  run(args: readonly string[], refusal?: RegExp): Promise<void>;
  restart(settings?: object): Promise<void>;
}

async function callEtcd({ source }: Stage, path: string): Promise<void> {
  const options = { method: "POST", body: "{}", timeout: false };
  const response = await fetch(`${source.etcdUrls[0]}/v3/maintenance/${path}`, options);
  let last = new Uint8Array();
  for await (const chunk of response.body!) last = chunk;
  expect(Buffer.from(last).toString()).not.toContain('"error"');
  expect(response.status).toBe(200);
}

const exportAs =
  (...flags: string[]) =>
  ({ run }: Stage) =>
    run(["export", "--prefix", "k/", ...flags], /more than 1024 characters/);

export const paths: Record<string, (stage: Stage) => Promise<unknown>> = {
  restart: ({ restart }) => restart(),
  "count of keys": ({ source }) =>
    until(
      "the metric",
      async () => /^kvraft_keys \d/m.test(await (await fetch(`${source.etcdUrls[0]}/metrics`)).text()),
      timeoutMs,
    ),
  list: ({ run }) => run(["list", "--prefix", "k/", "--count"]),
  du: ({ run }) => run(["du"]),
  "history of a key": ({ run, key }) => run(["history", key]),
  "history of a prefix": ({ run }) => run(["history", "--prefix", "k/"]),
  "watch replay": ({ run, eventCount }) =>
    run(["watch", "--prefix", "k/", "--from", "2", "--previous", "--limit", `${eventCount}`]),
  hash: (stage) => callEtcd(stage, "hashkv"),
  scrub: ({ run }) => run(["scrub"]),
  export: exportAs(),
  "export json": exportAs("--format", "json"),
  "export yaml": exportAs("--format", "yaml"),
  "export nested json": exportAs("--format", "json", "--nested"),
  "export nested yaml": exportAs("--format", "yaml", "--nested"),
  "export env": exportAs("--format", "env", "--env-names"),
  "export dotenv": exportAs("--format", "dotenv", "--env-names"),
  "snapshot save": ({ run, directory }) => run(["snapshot", "save", join(directory, "saved")]),
  async "snapshot save for etcd"({ run, other }) {
    await run(["snapshot", "save", join(other.directory, "saved"), "--format", "etcd"]);
  },
  async "snapshot save of a stopped server"({ run, source, other, restart }) {
    await source.kill9(0);
    await run(["snapshot", "save", join(other.directory, "saved"), "--data-dir", source.dataDir(0)]);
    await restart();
  },
  "etcd's snapshot call": (stage) => callEtcd(stage, "snapshot"),
  async restore({ run, other, directory, client }) {
    await run(["snapshot", "restore", join(directory, "saved"), other.servers[0]!.configPath]);
    rmSync(join(directory, "saved"));
    other.restart(0);
    expect(await other.client({ timeoutMs }).count({ prefix: "k/" })).toBe(
      await client.count({ prefix: "k/" }),
    );
  },
  async "standby seed"({ source, other }) {
    nameSource(other, source);
    other.restart(0);
    await awaitFollowing(other, timeoutMs);
  },
  async "snapshot transfer"({ source, other, revision }) {
    other.servers[0]!.start(["--join", source.address(0)]);
    await other.awaitStatus("the snapshot", ([node]) => node!.revision === revision, timeoutMs);
    expect(other.logOf(0)).toContain("Installed the state");
  },
  async "automatic backup and its test"({ source, other, restart }) {
    await restart({ backup: { to: join(other.directory, "backups"), continuous: "1s", every: "20s" } });
    const [{ backup }] = await source.awaitStatus(
      "the restore test",
      ([node]) =>
        (node!.backup?.testAgeMs ?? node!.backup?.testFailure ?? node!.backup?.testSkipped) !== undefined,
      timeoutMs,
    );
    await restart();
    expect(backup!.testFailure ?? backup!.testSkipped).toBeUndefined();
  },
  merge: (stage) => callEtcd(stage, "defragment"),
  rollback: ({ run, revision }) =>
    run(["rollback", "--prefix", "k/", "--to", `${Math.ceil(revision / 2)}`, "--yes"]),
  purge: ({ run }) => run(["compact", "--purge", "--yes"]),
};
