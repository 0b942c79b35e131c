import { connect, createServer } from "node:net";
import { freePorts } from "../../../support/processes/ports.ts";

/** An address that leads to the URL `target`. Like a name in DNS, it leads only new connections elsewhere. */
export function startMovableName(target) {
  const [port] = freePorts(1);
  const server = createServer((near) => {
    const far = connect(Number(new URL(name.target).port), "127.0.0.1");
    for (const [from, to] of [
      [near, far],
      [far, near],
    ])
      from.on("error", () => to.destroy()).pipe(to);
  }).listen(port, "127.0.0.1");
  const name = { address: `127.0.0.1:${port}`, target, [Symbol.dispose]: () => server.close() };
  return name;
}
