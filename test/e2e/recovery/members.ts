/** Members under `kvraft etcd`, and what a test of recovery does with them. */
import { expect } from "bun:test";
import { parseAddress } from "../../../src/address/address.ts";
import { clientEndsOf, makeKVClient } from "../../../src/client/kv-client.ts";

export const directoryOf = ({ cwd, name }) => `${cwd}/${name}.etcd`;

export function clientOf(members, options = {}) {
  const ends = clientEndsOf(members.map(({ address }) => parseAddress(address)));
  return makeKVClient(ends, { timeoutMs: 60_000, ...options });
}

/** Starts the members, and waits until all serve. */
export async function serve(members, flags = {}, env = {}) {
  const servers = members.map((member) => member.start(flags, env));
  await Promise.all(servers.map(({ ready }) => ready()));
  return Object.assign(servers, {
    [Symbol.asyncDispose]: () => Promise.all(servers.map(({ kill }) => kill())),
  });
}

/** Runs the members while `use` has a client of them. */
export async function whileServing(members, use, flags = {}, env = {}) {
  await using servers = await serve(members, flags, env);
  await using client = clientOf(members);
  return await use(client, servers);
}

/** Returns the log of a start that must be refused. */
export async function refusalOf(member, flags = {}, status = 2) {
  await using server = member.start(flags);
  await server.logs(" error ");
  expect(await server.child.exited, server.log()).toBe(status);
  return server.log();
}
