import { join } from "node:path";
import { background, goProgram } from "../e2e/outside/programs.ts";
import { freePorts } from "../e2e/ports.ts";
import { temporaryFolder } from "../e2e/processes.ts";
import { until } from "../e2e/wait.ts";

export async function startEtcdCluster(nodes = 3) {
  const program = await goProgram("etcd");
  const all = freePorts(2 * nodes).map((port) => `http://127.0.0.1:${port}`);
  const [urls, peerUrls] = [all.slice(0, nodes), all.slice(nodes)];
  const members = urls.map((url, at) =>
    background([
      program,
      `--name=${at}`,
      `--data-dir=${join(temporaryFolder(), "etcd")}`,
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
      `--listen-peer-urls=${peerUrls[at]}`,
      `--initial-advertise-peer-urls=${peerUrls[at]}`,
      `--initial-cluster=${peerUrls.map((peer, index) => `${index}=${peer}`)}`,
    ]),
  );
  const isHealthy = async () => (await fetch(`${urls[0]}/health`).catch(() => undefined))?.ok === true;
  await until("etcd is healthy", isHealthy, 60_000, members[0].log);
  return { urls, pids: members.map(({ child }) => child.pid) };
}
