/** The part of a node that its peers see, on a real socket. It listens on the port in its argument until it is killed. */
import { BunClock } from "../../../src/env/bun-clock.ts";
import { BunNet } from "../../../src/env/net/bun-net.ts";
import { Listener } from "../../../src/rpc/listener.ts";

const [port = "", nodeId = "", bootId = "", clusterId = ""] = process.argv.slice(2);
const env = { net: new BunNet(), clock: new BunClock() };
const listener = new Listener(
  env,
  { host: "127.0.0.1", port: Number(port), roles: ["peer"] },
  {
    greet: () => ({ clusterId, nodeId, bootId, keyBytesMax: 0, valueBytesMax: 0, leader: "" }),
    frame: () => {},
    closed: () => {},
    log: () => {},
  },
);
console.log(listener.port);
