import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { exportFormats } from "../../../src/cli/kv/export-formats.ts";
import { Prng } from "../../../src/env/prng.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { installOnce, installPythonPackages, runInstaller } from "../../support/processes/install.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { awkwardValues } from "../awkward-values.ts";

// Goal: the four common readers get the same values from `export --format dotenv`, and from `env` unless it warns.

const dotenv = "dotenv@18.0.10";
const npmDirectory = await installOnce(`npm-${dotenv}`, (directory) =>
  runInstaller("npm", "install", "--no-audit", "--no-fund", "--prefix", directory, dotenv),
);
const python = join(await installPythonPackages("python-dotenv==1.2.5"), "python");
const node = process.env["KVRAFT_NODE"] ?? "node";
const print = "require('fs').writeFileSync('out.json', JSON.stringify(process.env))";
const readers = {
  "Node.js": [node, "--env-file=all.env", "-e", print],
  Bun: [process.execPath, "--env-file=all.env", "-e", print],
  dotenv: [
    node,
    "-e",
    `require("${npmDirectory}/node_modules/dotenv").config({ path: "all.env" }); ${print}`,
  ],
  "python-dotenv": [
    python,
    "-c",
    "import dotenv, json; json.dump(dotenv.dotenv_values('all.env'), open('out.json', 'w'))",
  ],
};
afterAll(cleanUp);

const seed = Number(process.env["SEED"] ?? 1);
const prng = new Prng(seed);
const marks = [..."''\"\"\\\\`$#={}( \n\tané", "export ", "\nA="];
const mixed = Array.from({ length: 3000 }, () =>
  Array.from({ length: prng.int(1, 6) }, () => prng.pick(marks)).join(""),
);
const ordinary = [
  "Anna's shop",
  '{"name":"Anna\'s"}',
  "C:\\dir\\",
  "5$",
  "a#b",
  "-----BEGIN\nabc\n-----END\n",
];

test.each(["dotenv", "env"])(`%s is read alike by all, and by import; seed ${seed}`, async (format) => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const { problemOf, warningsOf } = exportFormats.get(format);
  const isPromised = (text) =>
    problemOf("A", Buffer.from(text)) === undefined &&
    !warningsOf(Buffer.from(text)).join().includes("dotenv");
  const texts = [
    ...(format === "dotenv" ? ordinary : []),
    ...[...Object.values(awkwardValues), ...mixed].filter(isPromised),
  ];
  expect(texts.length).toBeGreaterThan(1000);
  const values = Object.fromEntries(texts.map((text, at) => [`V${at}`, text]));
  const client = cluster.client({ timeoutMs: 30_000 }).namespace("a/");
  await client.batch(Object.entries(values).map(([key, value]) => ({ type: "put", key, value })));
  const run = (line) => cluster.cli(line.split(" "), { cwd: cluster.directory });
  expect((await run(`export all.env --prefix a/ --strip-prefix --format ${format}`)).code).toBe(0);
  for (const [reader, command] of Object.entries(readers)) {
    expect(Bun.spawnSync(command, { cwd: cluster.directory }).exitCode).toBe(0);
    const read = await Bun.file(join(cluster.directory, "out.json")).json();
    const misread = Object.entries(values).filter(([name, text]) => read[name] !== text);
    expect({ reader, misread }).toEqual({ reader, misread: [] });
  }
  expect((await run(`import all.env --prefix a/ --sync --format ${format}`)).stdout).toContain(
    "0 added, 0 changed, 0 deleted",
  );
});
