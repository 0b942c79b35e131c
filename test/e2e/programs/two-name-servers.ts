/** names.test.ts runs this program in its own network and with its own mounts. It prints what a put through DNS gives. */
import { writeFileSync } from "node:fs";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { nameServer, replyTo } from "../../support/processes/name-server.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

const file = `${temporaryDirectory()}/resolv.conf`;
writeFileSync(file, "");
await Bun.$`ip link set lo up && mount --bind ${file} /etc/resolv.conf`;
const react = (name: string) => (name === "db.two.test" ? "127.0.0.1" : "NXDOMAIN");
await nameServer(() => undefined, { hostname: "127.0.0.2", port: 53 });
await nameServer(() => "SERVFAIL", { hostname: "127.0.0.3", port: 53 });
await nameServer(react, { hostname: "127.0.0.4", port: 53 });
Bun.listen({
  hostname: "127.0.0.2",
  port: 53,
  socket: {
    data(socket, bytes) {
      for (let at = 0; at < bytes.length; at += 2 + bytes.readUInt16BE(at)) {
        const reply = replyTo(bytes.subarray(at + 2), react).reply!;
        socket.write(Buffer.from([0, reply.length, ...reply]));
      }
    },
  },
});
{
  await using cluster = await Cluster.start({ nodes: 1 });
  for (const [last, options] of [[[2, 4]], [[3, 4]], [[9, 4]], [[2, 3, 4]], [[2], "use-vc"]] as const) {
    const servers = last.map((number) => `nameserver 127.0.0.${number}\n`).join("");
    writeFileSync(file, `${servers}search one.test two.test\noptions ${options ?? ""}\n`);
    const { stdout, stderr } = await kvraft(["-e", `db:${cluster.ports[0]}`, "put", "key", "value"]);
    console.log((stdout || stderr).trim());
  }
}
await cleanUp();
process.exit(0);
