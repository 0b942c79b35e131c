/**
 * bun-net.real.test.ts runs this program in its own network and with its own mounts. The program installs a resolver that
 * never answers, looks up names, and hangs if anything waits for a lookup, which takes 150 s.
 * The argument is a directory for files.
 */
import { spawnSync } from "node:child_process";
import { fdatasync, openSync, write, writeFileSync } from "node:fs";
import { BunNet } from "../../../src/env/net/bun-net.ts";
import { lookupsMax } from "../../../src/env/net/host-names.ts";

const [directory = ""] = process.argv.slice(2);

writeFileSync(`${directory}/resolv.conf`, "nameserver 127.0.0.77\noptions timeout:30 attempts:5\n");
spawnSync("mount", ["--bind", `${directory}/resolv.conf`, "/etc/resolv.conf"], { stdio: "inherit" });
const received: number[] = [];
await Bun.udpSocket({
  hostname: "127.0.0.77",
  port: 53,
  socket: { data: (_, bytes) => void received.push(bytes.length) },
});

const net = new BunNet();
const handler = { data: () => {}, drain: () => {}, ended: () => {}, closed: () => {} };
const failures = new Map<string, number>();
const dial = (host: string, port: number) =>
  new Promise<string>((resolve) => {
    net.connect(
      host,
      port,
      () => {
        resolve("opened");
        return handler;
      },
      (reason) => {
        failures.set(reason, (failures.get(reason) ?? 0) + 1);
        resolve(reason);
      },
    );
  });

const acceptor = net.listen("127.0.0.1", 0, () => handler);
const hanging = lookupsMax + 8;
for (let number = 0; number < hanging; number++) void dial(`dead${number}.example`, 5001);
do await Bun.sleep(100);
while (received.length < lookupsMax);
const file = openSync(`${directory}/file`, "w");
const stored = new Promise<void>((resolve) => write(file, "bytes", () => fdatasync(file, () => resolve())));
await stored;
await dial("127.0.0.1", acceptor.port);
await dial("localhost", acceptor.port);
const told = [...failures].map(([reason, count]) => `${count} dials failed with: ${reason}`).join("; ");
console.log(
  `${hanging} lookups hang: the loop goes on, files are written, an address and localhost are reached, ${told}`,
);
process.exit(0);
