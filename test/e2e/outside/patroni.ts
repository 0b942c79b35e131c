import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { installPythonPackages } from "../../support/processes/install.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { background, condaPrograms, outputOf, run } from "./programs.ts";

const python = await installPythonPackages("patroni[etcd3,psycopg3]==5.0.0", "psycopg-binary");
const postgres = await condaPrograms("postgresql=18");
/** PostgreSQL refuses to run as root. In a user namespace, root has another id, and can still read the installation. */
const notRoot = process.getuid!() === 0 ? ["unshare", "--map-user=65534", "--map-group=65534"] : [];
/** The shortest time to live of the leader's key that Patroni allows, in seconds. */
export const ttl = 20;

/** `etcd3` is that section of Patroni's configuration. */
export function startPatroni(etcd3, name) {
  const directory = temporaryDirectory();
  const [apiPort, port] = freePorts(2);
  const at = (port) => ({ listen: `127.0.0.1:${port}`, connect_address: `127.0.0.1:${port}` });
  const config = join(directory, "patroni.yml");
  const settings = {
    scope: "test",
    name,
    restapi: at(apiPort),
    etcd3,
    watchdog: { mode: "off" },
    bootstrap: { dcs: { ttl, loop_wait: 2, retry_timeout: 9 }, initdb: ["no-sync"] },
    postgresql: {
      ...at(port),
      data_dir: join(directory, "data"),
      pgpass: join(directory, "pgpass"),
      bin_dir: postgres,
      basebackup: ["no-sync", { checkpoint: "fast" }],
      parameters: { unix_socket_directories: directory, fsync: "off", shared_buffers: "16MB" },
      pg_hba: [
        "local all all trust",
        "host all all 127.0.0.1/32 trust",
        "host replication all 127.0.0.1/32 trust",
      ],
      authentication: { superuser: { username: "postgres" }, replication: { username: "replicator" } },
    },
  };
  const start = () => {
    writeFileSync(config, JSON.stringify(settings));
    return background([...notRoot, join(python, "patroni"), config]);
  };
  let patroni = start();
  const is = (role) =>
    fetch(`http://127.0.0.1:${apiPort}/${role}`).then(
      ({ ok }) => ok,
      () => false,
    );
  const psql = (query) => [
    join(postgres, "psql"),
    "-X",
    "-h",
    "127.0.0.1",
    "-p",
    `${port}`,
    "-U",
    "postgres",
    "-Atc",
    query,
  ];
  const eventually = (what, holds) =>
    until(
      `${name} ${what}`,
      async () => (await holds()) || Bun.sleep(200),
      120_000,
      () => patroni.log().slice(-4000),
    );
  /** PostgreSQL outlives its Patroni. */
  const crash = async () => {
    await patroni.kill();
    await run([
      ...notRoot,
      join(postgres, "pg_ctl"),
      "stop",
      "-m",
      "immediate",
      "-D",
      join(directory, "data"),
    ]);
  };
  return {
    is,
    crash,
    log: () => patroni.log(),
    /** While the cluster is paused, PostgreSQL runs on. */
    restartWith: async (etcd3) => {
      await patroni.kill("SIGTERM");
      settings.etcd3 = etcd3;
      patroni = start();
    },
    sql: async (query) => (await outputOf(psql(query))).trim(),
    ctl: (...words) => outputOf([join(python, "patronictl"), "-c", config, ...words]),
    becomes: (role) => eventually(`is ${role}`, () => is(role)),
    has: (rows) =>
      eventually(
        `has ${rows}`,
        async () =>
          (await run(psql("select string_agg(n::text, ',' order by n) from t"))).stdout.trim() === rows,
      ),
    [Symbol.asyncDispose]: crash,
  };
}
