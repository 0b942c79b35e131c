import { connect, createServer } from "node:net";
import { join } from "node:path";
import { background, goProgram } from "../../e2e/outside/programs.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";

/** Returns a URL that leads to `url`, and holds each byte back for `delayMs`. */
function delayed(url, delayMs) {
  const [port] = freePorts(1);
  const carry = (from, to) =>
    from
      .on("data", (bytes) => setTimeout(() => to.write(bytes), delayMs))
      .on("close", () => setTimeout(() => to.end(), delayMs))
      .on("error", () => {});
  createServer({ noDelay: true }, (near) => {
    const far = connect({ host: "127.0.0.1", port: Number(new URL(url).port), noDelay: true });
    carry(near, far);
    carry(far, near);
  }).listen(port, "127.0.0.1");
  return `http://127.0.0.1:${port}`;
}

/** `command` is another program that takes etcd's flags. */
export async function startEtcdCluster(
  nodes = 3,
  command = undefined,
  roundTripMs = 0,
  directory = temporaryDirectory(),
) {
  const program = command ?? [await goProgram("etcd")];
  const all = freePorts(2 * nodes).map((port) => `http://127.0.0.1:${port}`);
  const [urls, listened] = [all.slice(0, nodes), all.slice(nodes)];
  const peerUrls = roundTripMs === 0 ? listened : listened.map((url) => delayed(url, roundTripMs / 2));
  const members = urls.map((url, at) =>
    background([
      ...program,
      "--quota-backend-bytes=8000000000",
      `--name=${at}`,
      `--data-dir=${join(directory, `etcd-${at}`)}`,
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
      `--listen-peer-urls=${listened[at]}`,
      `--initial-advertise-peer-urls=${peerUrls[at]}`,
      `--initial-cluster=${peerUrls.map((peer, index) => `${index}=${peer}`)}`,
    ]),
  );
  const isHealthy = async () => (await fetch(`${urls[0]}/health`).catch(() => undefined))?.ok === true;
  await until("etcd is healthy", isHealthy, 60_000, members[0].log);
  return { urls, pids: members.map(({ child }) => child.pid) };
}
