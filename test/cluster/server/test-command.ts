import { method } from "../../../src/rpc/method.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import type { World } from "../../support/simulated/world.ts";
import { RawClient, type RawReply } from "../service/raw-client.ts";

/** Sends the command `test` to the server, and returns its reply. */
export async function tryTest(world: World, machine = world.leader!): Promise<RawReply> {
  const client = new RawClient(world, machine);
  const reply = client.call(method.propose, 5000, (body) =>
    encodeCommand(body, { type: "test", timeMs: 0, session: undefined, ...nobody }),
  );
  await world.until(() => reply.status !== undefined, "a reply");
  await world.wait(client.close());
  return reply;
}
