/** bun-net.real.test.ts runs this program. It connects to a peer that resets each connection as soon as it opens. */
import { BunNet } from "../../../src/env/net/bun-net.ts";

const dials = 50;
let exceptions = 0;
let told = 0;
process.on("uncaughtException", () => exceptions++);

const net = new BunNet();
const peer = Bun.listen({
  hostname: "127.0.0.1",
  port: 0,
  socket: { open: (socket) => socket.terminate(), data: () => {} },
});
const handler = { data: () => {}, drain: () => {}, ended: () => {}, closed: () => {} };
const opened = () => {
  told++;
  return handler;
};
for (let dial = 0; dial < dials; dial++) {
  net.connect("127.0.0.1", peer.port, opened, () => told++);
  await Bun.sleep(2);
}
do await Bun.sleep(100);
while (told < dials);
console.log(`${told} opened or failed, ${exceptions} exceptions`);
process.exit(0);
