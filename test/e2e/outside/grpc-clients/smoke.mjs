import { on } from "node:events";
import { readFileSync } from "node:fs";
import { Etcd3 } from "etcd3";

const [port, ...files] = process.argv.slice(2);
const [rootCertificate, certChain, privateKey] = files.map((file) => readFileSync(file));
const client = new Etcd3({
  hosts: `https://localhost:${port}`,
  credentials: { rootCertificate, certChain, privateKey },
  grpcOptions: { "grpc.max_receive_message_length": -1 },
});
const events = on(await client.watch().prefix("key/").create(), "put");
for (let at = 0; at < 60; at++) await client.put(`key/${at}`).value("v".repeat(500_000));
const list = await client.getAll().prefix("key/").strings();
for (let at = 0; at < 60; at++) await events.next();
console.log(String(Object.values(list).join("").length));
process.exit();
