// The client of transact.ts. For each line "ACCOUNTS CALLERS SECONDS" on stdin, it moves money, and prints what it has measured.
// With one account, it takes units from a bounded counter instead.
import { createInterface } from "node:readline";
import { Etcd3 } from "etcd3";

const [kind, endpoints] = process.argv.slice(2);

const countMax = 1e9;

/** Both stores read the two accounts together, and retry without a limit on the number of attempts. */
async function connect() {
  if (kind === "etcd") {
    const client = new Etcd3({ hosts: endpoints });
    // 1 is Serializable. With the default level, two keys that were last changed at different revisions conflict for ever.
    const options = { isolation: 1, retries: Number.POSITIVE_INFINITY };
    const move = async (tx, from, to) => {
      const [one, other] = await Promise.all([tx.get(from).number(), tx.get(to).number()]);
      await Promise.all([tx.put(from).value(`${(one ?? 0) - 1}`), tx.put(to).value(`${(other ?? 0) + 1}`)]);
    };
    const count = async (tx) => {
      const sum = ((await tx.get("counter").number()) ?? 0) + 1;
      if (sum > countMax) throw new Error("sold out");
      await tx.put("counter").value(`${sum}`);
    };
    return (from, to) => client.stm(options).transact((tx) => (from === to ? count(tx) : move(tx, from, to)));
  }
  const { makeKVClient } = await import(
    new URL("../../../dist/library/client/kv-client.js", import.meta.url)
  );
  const client = makeKVClient(endpoints.split(","));
  let jobs = 0;
  if (kind === "quota")
    return () => {
      const id = jobs++;
      return client.transact((tx) => {
        tx.increment("quota", 1, { max: countMax });
        tx.putJson(`jobs/${id}`, { id });
      });
    };
  return (from, to) =>
    from === to
      ? client.increment("counter", 1, { max: countMax })
      : client.transact(async (tx) => {
          const [one, other] = await Promise.all([tx.getJson(from), tx.getJson(to)]);
          tx.putJson(from, (one ?? 0) - 1);
          tx.putJson(to, (other ?? 0) + 1);
        });
}

const transfer = await connect();
for await (const line of createInterface({ input: process.stdin })) {
  const [accounts, callers, seconds] = line.split(" ").map(Number);
  const [startMs, latenciesMs] = [performance.now(), []];
  let failures = 0;
  const caller = async () => {
    for (let beganMs = startMs; beganMs < startMs + 1000 * seconds; beganMs = performance.now()) {
      const from = Math.floor(Math.random() * accounts);
      const to = (from + 1 + Math.floor(Math.random() * (accounts - 1))) % accounts;
      await transfer(`${accounts}/${from}`, `${accounts}/${to}`).then(
        () => latenciesMs.push(performance.now() - beganMs),
        () => failures++,
      );
    }
  };
  await Promise.all(Array.from({ length: callers }, caller));
  console.log(JSON.stringify({ latenciesMs, failures, elapsedMs: performance.now() - startMs }));
}
process.exit(0);
