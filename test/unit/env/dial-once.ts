/** Tries to connect to the host and the port in its arguments, and prints the failure. */
import { BunNet } from "../../../src/env/net/bun-net.ts";

const [host = "", port = ""] = process.argv.slice(2);
new BunNet().connect(
  host,
  Number(port),
  () => {
    throw new Error("the dial was meant to fail");
  },
  (reason, kind) => console.log(`${kind}: ${reason}`),
);
