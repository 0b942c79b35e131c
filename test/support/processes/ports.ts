const portsPerWorker = 5000;
/** Test files that run at the same time use different ports. Otherwise one could take the port of a stopped node of another. */
const firstPort = 10_000 + (Number(process.env["BUN_TEST_WORKER_ID"] ?? 0) % 4) * portsPerWorker;

/**
 * Returns free ports. They are lower than the ports that the system uses for outgoing connections. Otherwise an outgoing
 * connection could take the port of a node that is down, or even connect to itself.
 */
export function freePorts(count: number): number[] {
  const ports: number[] = [];
  while (ports.length < count) {
    const port = firstPort + Math.floor(Math.random() * portsPerWorker);
    if (!ports.includes(port) && !given.has(port) && isPortFree(port)) ports.push(port);
  }
  for (const port of ports) given.add(port);
  return ports;
}

/** The ports that were returned before. No port is returned twice, so that tests cannot disturb each other. */
const given = new Set<number>();

/** Whether the port is free on this machine. */
export function isPortFree(port: number): boolean {
  try {
    Bun.listen({ hostname: "127.0.0.1", port, socket: { data() {} } }).stop(true);
    return true;
  } catch {
    return false;
  }
}
