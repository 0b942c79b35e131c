/** A real S3 server for tests: SeaweedFS, with all of its ports on loopback. */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { S3Client } from "bun";
import { freePorts } from "../../support/processes/ports.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { background, condaPrograms } from "./programs.ts";

const writer = { accessKey: "writer", secretKey: "secret-of-the-writer" };
const reader = { accessKey: "reader", secretKey: "secret-of-the-reader" };

/**
 * Starts the server with one bucket, and returns when it takes writes. `environment` has the variables with which kvraft
 * finds and uses it. With `readOnlyEnvironment` it refuses writes.
 */
export async function startSeaweedFs() {
  const weed = join(await condaPrograms("seaweedfs=4.18"), "weed");
  const directory = temporaryDirectory();
  const identities = [
    { name: "writer", credentials: [writer], actions: ["Admin", "Read", "Write", "List"] },
    { name: "reader", credentials: [reader], actions: ["Read", "List"] },
  ];
  writeFileSync(join(directory, "s3.json"), JSON.stringify({ identities }));
  const parts = ["s3", "master", "volume", "filer"];
  const portFlags = parts.flatMap((part) => [`${part}.port`, `${part}.port.grpc`]);
  const ports = freePorts(portFlags.length);
  const server = background(
    [
      weed,
      "server",
      `-dir=${directory}`,
      "-ip=127.0.0.1",
      "-ip.bind=127.0.0.1",
      ...portFlags.map((flag, at) => `-${flag}=${ports[at]}`),
      "-master.peers=none",
      "-master.telemetry=false",
      "-master.volumeSizeLimitMB=256",
      "-volume.max=32",
      "-volume.minFreeSpace=0",
      `-filer.localSocket=${directory}/filer.sock`,
      "-s3",
      "-s3.config=s3.json",
      "-s3.port.iceberg=0",
      `-s3.localSocket=${directory}/s3.sock`,
    ],
    { cwd: directory, env: { HOME: directory } },
  );
  const [endpoint, bucket] = [`http://127.0.0.1:${ports[0]}`, "backups"];
  const client = new S3Client({
    endpoint,
    bucket,
    accessKeyId: writer.accessKey,
    secretAccessKey: writer.secretKey,
  });
  // The first write of an administrator makes the bucket.
  const takesWrites = () =>
    client.write("ready", "yes").then(
      () => true,
      () => false,
    );
  await until("SeaweedFS takes writes", takesWrites, 60_000, server.log);
  const environmentOf = ({ accessKey, secretKey }) => ({
    AWS_ENDPOINT_URL: endpoint,
    AWS_ACCESS_KEY_ID: accessKey,
    AWS_SECRET_ACCESS_KEY: secretKey,
  });
  const kill = async () => {
    await server.kill();
    // No flag moves these sockets.
    for (const [at, part] of parts.entries())
      rmSync(`/tmp/seaweedfs-${part}-grpc-${ports[2 * at + 1]}.sock`, { force: true });
  };
  return {
    ...server,
    kill,
    [Symbol.asyncDispose]: kill,
    endpoint,
    bucket,
    client,
    socket: `${directory}/s3.sock`,
    environment: environmentOf(writer),
    readOnlyEnvironment: environmentOf(reader),
  };
}
