/**
 * Scans all keys of a cluster each time the benchmark asks for it, in a process of its own. The arguments are the addresses
 * of the servers.
 */
import { clientEndsOf, makeKVClient } from "../../../src/client/kv-client.ts";
import { cpuMsOf } from "../support/processes.ts";

export interface ScanFigures {
  readonly records: number;
  readonly ms: number;
  /** CPU time of the scanning process. */
  readonly cpuMs: number;
}

const addresses = process.argv.slice(2).map((text) => {
  const [host, port] = text.split(":");
  return { host: host!, port: Number(port) };
});
const client = makeKVClient(clientEndsOf(addresses));

process.on("message", async () => {
  const [startMs, startCpuMs] = [performance.now(), cpuMsOf(process.pid)];
  let [records, bytes] = [0, 0];
  for await (const record of client.scan()) {
    records++;
    bytes += record.value.length;
  }
  if (bytes === 0) throw new Error("Cannot measure a scan: the cluster has no values");
  const figures: ScanFigures = {
    records,
    ms: performance.now() - startMs,
    cpuMs: cpuMsOf(process.pid) - startCpuMs,
  };
  process.send!(figures);
});
