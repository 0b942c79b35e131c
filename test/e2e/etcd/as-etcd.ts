/** Runs the binary under the name `etcd`. */
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { withFaults } from "../../support/injection/faults.ts";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { background } from "../outside/programs.ts";

export function linkAsEtcd(program = binary): string {
  const link = join(temporaryDirectory(), "etcd");
  symlinkSync(program, link);
  return link;
}

/** Like `background`, and can wait for a line of the log. */
export function startLogged(command: string[], options = {}) {
  const server = background(command, { env: cleanEnvironment(), ...options });
  const logs = (text) => until(`the line "${text}"`, () => server.log().includes(text), 60_000, server.log);
  return { ...server, logs, ready: () => logs("ready to serve client requests") };
}

/** Plans a cluster on loopback. `start` takes further flags, where undefined leaves one out. */
export function planMembers(
  names: string[],
  { clients = "http", peers = "http", program = linkAsEtcd() } = {},
) {
  const members = names.map((name) => {
    const [address, peerAddress] = freePorts(2).map((port) => `127.0.0.1:${port}`);
    const [url, peerUrl, cwd] = [
      `${clients}://${address}`,
      `${peers}://${peerAddress}`,
      temporaryDirectory(),
    ];
    const start = (more = {}, env = {}, own = program) => {
      const flags = {
        name,
        "listen-client-urls": url,
        "advertise-client-urls": url,
        "listen-peer-urls": peerUrl,
        "initial-advertise-peer-urls": peerUrl,
        "initial-cluster": [
          ...new Set([`${name}=${peerUrl}`, ...members.map((each) => `${each.name}=${each.peerUrl}`)]),
        ],
        ...more,
      };
      const words = Object.entries(flags).flatMap(([flag, value]) =>
        value === undefined ? [] : `--${flag}=${value}`,
      );
      return startLogged(withFaults([own, ...words], env), { cwd, env: cleanEnvironment(env) });
    };
    return { name, address, peerAddress, url, peerUrl, cwd, start };
  });
  return members;
}

/** Bun has no datagrams on Unix sockets. */
const notifyReceiver = `
import os, socket, struct, sys
notify = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
notify.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
os.umask(0)
notify.bind(sys.argv[1])
print("bound", flush=True)
while True:
    message, extra, _, _ = notify.recvmsg(4096, 64)
    print(message.decode(), "from", struct.unpack("iII", extra[0][2])[0], flush=True)`;

/** Stands in for systemd: logs each message to `path` as "MESSAGE from PID". */
export async function receiveNotifications(path: string) {
  const receiver = startLogged(["python3", "-c", notifyReceiver, path]);
  await receiver.logs("bound");
  return receiver;
}
