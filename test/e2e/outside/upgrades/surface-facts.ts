/** Describes what scripts can see of a binary as facts: lines such as `flag of put: --ttl VALUE`, which later releases keep. */
import { kvraft } from "../../../support/processes/binary.ts";
import { Cluster } from "../../../support/processes/cluster.ts";
import { installOnce } from "../../../support/processes/install.ts";
import { freePorts } from "../../../support/processes/ports.ts";
import { temporaryDirectory } from "../../../support/processes/processes.ts";
import { hangMs, until } from "../../../support/wait.ts";
import { notFinalized, programOf } from "../release-programs.ts";
import { commandLines, etcdRequests, files, httpRequests, offlineLines } from "./surface-calls.ts";

/** Fields that depend on the load of the machine or on its disk. The library's types and OpenAPI cover them. */
const transientFields = new Set([
  ...["conditions", "problems", "warnings", "findings", "notes", "behind"],
  ...["scrubbedBytes", "scrubBytes", "oldDirectories", "rootBytes", "time"],
]);
/** Scripts compare the values of these fields. */
const enumerations = /\.(code|outcome|type|role)$/;
/** The fields of an OpenAPI document that are for people. */
const proseFields = new Set(["description", "summary", "title", "version"]);

export async function factsOf(binary: string): Promise<Set<string>> {
  return new Set([...(await declaredFacts(binary)), ...(await observedFacts(binary))]);
}

/** An earlier release is slow to start, so its calls are cached. Its defaults are not, because they follow the memory limit. */
export async function factsOfRelease(version: string): Promise<Set<string>> {
  const binary = await programOf(version);
  const sources = [import.meta.path, `${import.meta.dir}/surface-calls.ts`].map((path) =>
    Bun.file(path).text(),
  );
  const inputs = Bun.hash([binary, ...(await Promise.all(sources))].join()).toString(36);
  const cache = await installOnce(`surface-${inputs}`, async (directory) => {
    await Bun.write(`${directory}/facts.json`, JSON.stringify(await observedFacts(binary)));
  });
  return new Set([...(await declaredFacts(binary)), ...(await Bun.file(`${cache}/facts.json`).json())]);
}

async function declaredFacts(binary: string): Promise<string[]> {
  const cwd = temporaryDirectory();
  await Bun.write(`${cwd}/plain.yml`, files["plain.yml"]);
  const facts = [...manualFacts((await kvraft(["man"], { binary })).stdout)];
  for (const line of ["config show", "config show plain.yml"])
    facts.push(...settingFacts(line, await kvraft([...line.split(" "), "-o", "json"], { binary, cwd })));
  return facts;
}

async function observedFacts(binary: string): Promise<string[]> {
  const http = `127.0.0.1:${freePorts(1)[0]}`;
  await using cluster = new Cluster({
    nodes: 1,
    timings: {},
    etcd: {},
    settings: { ...notFinalized, http: { listen: http } },
  });
  for (const [name, text] of Object.entries(files)) await Bun.write(`${cluster.directory}/${name}`, text);
  cluster.servers[0].binary = binary;
  cluster.restart(0);
  await cluster.awaitLeader();
  const client = cluster.client({ timeoutMs: hangMs });
  const lease = await client.leases.grant({ ttlMs: 3_600_000 });
  const env = { KVRAFT_ENDPOINTS: cluster.endpoints, KVRAFT_TIMEOUT: `${hangMs}ms` };
  const words = { LEASE: lease, MEMBER: cluster.address(0) };
  const command = async (line) => {
    const args = ["-o", "json", ...line.split(" ").map((word) => words[word] ?? word)];
    return [...commandFacts(line, await kvraft(args, { binary, env, cwd: cluster.directory }))];
  };
  const withFields = (names, read) =>
    until(`a report with ${names.join(" and ")}`, async () => {
      await client.put("tick", "");
      const facts = await read();
      return names.every((name) => facts.some((fact) => fact.includes(`.${name} `))) && facts;
    });

  const facts = [];
  for (const line of commandLines) facts.push(...(await command(line)));
  for (const line of httpRequests) facts.push(...(await requestFacts("HTTP", http, line)));
  for (const line of etcdRequests) facts.push(...(await requestFacts("etcd", cluster.etcdAddress(0), line)));
  // A server reports its delays only after some seconds with writes, and a report lacks the version of a slow server.
  const delays = ["syncMs", "loopDelayMs"];
  facts.push(...(await withFields(delays, () => requestFacts("HTTP", http, "GET /v1/status"))));
  facts.push(...(await withFields(delays, () => command("status"))));
  for (const line of ["member list", "upgrade status"])
    facts.push(...(await withFields(["version"], () => command(line))));
  facts.push(...leavesOf("OpenAPI", await (await fetch(`http://${http}/openapi.json`)).json()));
  const metrics = await (await fetch(`http://${http}/metrics`)).text();
  facts.push(...metrics.match(/(?<=^# TYPE ).*/gm).map((line) => `metric ${line}`));
  facts.push(`exit code of server: ${await cluster.stop(0)}`);
  for (const line of offlineLines) facts.push(...(await command(line)));
  return facts;
}

/** The man page comes from the tables by which the binary parses its arguments. */
function* manualFacts(page: string) {
  for (const section of page.replaceAll("\\-", "-").split("\n.SS kvraft ")) {
    const command = /^[a-z]+( [a-z]+)?/.exec(section)?.[0] ?? "kvraft";
    yield `command ${command}`;
    for (const [, short, long, value] of section.matchAll(/^\.B (?:(-\w), )?(--[\w-]+)(.?)/gm)) {
      if (short) yield `flag of ${command}: ${short} for ${long}`;
      // A flag with an optional value, as in --wait[=DURATION], has both forms.
      if (value !== " ") yield `flag of ${command}: ${long}`;
      if (value !== "") yield `flag of ${command}: ${long} VALUE`;
    }
  }
}

function* settingFacts(line: string, { stdout }) {
  for (const { setting, value, source } of objectsOf(stdout)) {
    yield `setting in ${line}: ${setting}`;
    if (source === "the default" && value !== null) yield `default in ${line}: ${setting} is ${value}`;
  }
}

function* commandFacts(line: string, { code, stdout, stderr }) {
  yield `exit code of ${line}: ${code}`;
  for (const object of objectsOf(stdout)) yield* shapeOf(`JSON of ${line}: `, object);
  for (const { error } of objectsOf(stderr)) yield* shapeOf(`JSON of ${line}: error`, error);
}

async function requestFacts(api: string, address: string, line: string): Promise<string[]> {
  const [method, path, body] = line.split(" ");
  const response = await fetch(`http://${address}${path}`, { method, body });
  const text = await response.text();
  const headers = [...response.headers.keys()].filter((name) => /^(kvraft-|etag|location)/.test(name));
  const isJson = response.headers.get("content-type")?.startsWith("application/json");
  return [
    `status ${response.status}`,
    ...headers.map((name) => `header ${name}`),
    ...(isJson ? shapeOf("body", JSON.parse(text)) : []),
  ].map((fact) => `${api} ${method} ${path}: ${fact}`);
}

const objectsOf = (lines: string) => (lines.match(/^[{[].*/gm) ?? []).map((line) => JSON.parse(line));

function* shapeOf(path: string, value: unknown) {
  if (value === null || value === undefined) return;
  if (Array.isArray(value)) {
    yield `${path} is a list`;
    for (const item of value) yield* shapeOf(`${path}[]`, item);
  } else if (typeof value === "object") {
    for (const [name, field] of Object.entries(value))
      if (!transientFields.has(name)) yield* shapeOf(`${path}.${name}`, field);
  } else yield `${path} is ${enumerations.test(path) ? value : `a ${typeof value}`}`;
}

function* leavesOf(path: string, value: unknown) {
  if (Array.isArray(value)) for (const item of value) yield* leavesOf(`${path}[${item?.name ?? ""}]`, item);
  else if (typeof value !== "object" || value === null) yield `${path} is ${value}`;
  else
    for (const [name, field] of Object.entries(value)) {
      if (name.startsWith("example") || (proseFields.has(name) && typeof field === "string")) continue;
      yield `${path} ${name}`;
      yield* leavesOf(`${path} ${name}`, field);
    }
}
