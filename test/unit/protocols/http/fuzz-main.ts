/**
 * `make fuzz-http`: Schemathesis sends valid and invalid requests, made from /openapi.json, to a follower of three real
 * servers. Each response must have a status, a media type and a body that the document allows; 500 is not among them.
 * Users are off in the first half of the time, and on in the second.
 */

import { startWithHttp } from "../../../e2e/http-cluster.ts";
import { Cluster } from "../../../support/processes/cluster.ts";

const program = process.argv[2]!;
const seconds = Math.ceil(Number(process.env["MINUTES"] || 10) * 30);
const seed = process.env["SEED"] || `${Date.now() % 1_000_000}`;
const checks = ["status_code", "content_type", "response_headers", "response_schema"].map(
  (name) => `${name}_conformance`,
);

/** Schemathesis can fail to generate arrays inside a recursive schema. So a nested transaction contains no further one. */
function unrollTransactions(schemas): void {
  const oneOf = schemas.Operation.oneOf.filter(({ $ref }) => !$ref.endsWith("/TxnOperation"));
  for (const branch of ["then", "else"]) schemas.TxnOperation.properties[branch].items = { oneOf };
}

async function fuzz(hasUsers: boolean): Promise<boolean> {
  await using cluster = new Cluster();
  const urls = await startWithHttp(cluster);
  const url = urls[((await cluster.awaitLeader()) + 1) % urls.length]!;
  const client = cluster.client({ timeoutMs: 60_000 });
  const headers: Record<string, string> = {};
  if (hasUsers) {
    await client.users.add("fuzzer", "secret");
    await client.users.grant("fuzzer", "admin");
    await client.auth.enable();
    headers["Authorization"] = `Basic ${btoa("fuzzer:secret")}`;
  }
  const document = JSON.parse(await (await fetch(`${url}/openapi.json`)).text());
  // A watch never ends. HEAD starts it in the same way, and has no body.
  const watch = document.paths["/v1/watch"].get;
  const responses = Object.fromEntries(
    Object.keys(watch.responses).map((status) => [status, { description: status }]),
  );
  document.paths["/v1/watch"] = { head: { ...watch, responses } };
  // A long wait for a lock would look like a server that hangs.
  const { parameters } = document.paths["/v1/locks/{name}"].post;
  parameters.find(({ name }) => name === "wait").schema = { type: "string", enum: ["0s", "20ms"] };
  // Most random statements have no key, or several forms of it. With users on, each has one key, so that it runs.
  const { schemas } = document.components;
  const statements = Object.keys(schemas).filter((name) => hasUsers && /.(Condition|Operation)$/.test(name));
  for (const { properties, required } of statements.map((name) => schemas[name]))
    for (const field of Object.keys(properties))
      if (/Hex|Base64|prefix|start|end|all/.test(field)) delete properties[field];
      else if (/^(key|value|operand)$/.test(field) && !required.includes(field)) required.push(field);
  unrollTransactions(schemas);
  await Bun.write(`${cluster.directory}/openapi.json`, JSON.stringify(document));
  const flags = `--url ${url} --max-time ${seconds} --seed ${seed} --checks ${checks.join()} --request-timeout 60`;
  const quiet =
    "--suppress-health-check all --warnings off --generation-database none --phases examples,fuzzing,stateful";
  const login = Object.entries(headers).flatMap((header) => ["--header", header.join(": ")]);
  const command = [program, "run", "openapi.json", ...`${flags} ${quiet}`.split(" "), ...login];
  const hooks = `${import.meta.dir}/fuzz_hooks.py`;
  const env = { ...process.env, SCHEMATHESIS_HOOKS: hooks, PYTHONDONTWRITEBYTECODE: "1" };
  const status = await Bun.spawn(command, { cwd: cluster.directory, env, stdout: "inherit" }).exited;
  const metrics = await (await fetch(`${url}/metrics`, { headers })).text();
  const errors = cluster.servers.flatMap(({ log }) => log.match(/^\S+ error .*/gm) ?? []);
  console.log([...(metrics.match(/^kvraft_http_responses_total.*/gm) ?? []), ...errors].join("\n"));
  // A refusal fits the document, so a fuzzer without access would pass and test nothing.
  const users = await fetch(`${url}/v1/users`, { headers });
  if (!users.ok) console.log(`The fuzzer has lost its access: ${await users.text()}`);
  return (
    status === 0 && users.ok && errors.length === 0 && cluster.servers.every(({ isRunning }) => isRunning)
  );
}

const isGood = (await fuzz(false)) && (await fuzz(true));
console.log(
  isGood ? "No 500, and every response fits the document." : `Failed. Repeat: make fuzz-http SEED=${seed}`,
);
process.exit(isGood ? 0 : 1);
