import { nodeOs } from "../node-modules.ts";

/** Returns the addresses of this machine's network interfaces, without those of loopback. */
export function ownIps(): string[] {
  const interfaces = Object.values(nodeOs().networkInterfaces()).flatMap((each) => each ?? []);
  return interfaces.flatMap(({ address, internal }) => (internal ? [] : address));
}
