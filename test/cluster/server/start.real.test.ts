import { expect, test } from "bun:test";
import { realEnv } from "../../../src/env/real-env.ts";
import { World } from "../../support/simulated/world.ts";

// Goal: a server that cannot start leaves nothing open, so that the same process can try again.

test("a server whose port is in use closes the files of its data directory", () => {
  const other = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data: () => {} } });
  const world = new World(1);
  const { net } = realEnv();
  world.net.listen = (host, port, accept) => net.listen(host, port, accept);
  const [machine] = world.machines;
  const servers = [{ host: "127.0.0.1", port: other.port }];
  expect(() => machine!.start({ servers })).toThrow("the port is in use by another process");
  expect(machine!.disk.openFiles).toBe(0);
  other.stop(true);
});
