import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, symlinkSync, writeFileSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { type BunPlugin, Glob } from "bun";
import { binary } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { library, root, run, runtimes, tsc } from "./run.ts";

// Goal: the tests of the client pass on Node.js, too. They become one JavaScript file that imports the compiled library.

setDefaultTimeout(900_000);
afterAll(cleanUp);

const onNode = join(import.meta.dir, "on-node");

const forNode: BunPlugin = {
  name: "for Node.js",
  setup(build) {
    build.onResolve({ filter: /^bun:test$/ }, () => ({ path: join(onNode, "bun-test.ts") }));
    build.onResolve({ filter: /\/real-cluster\.ts$/ }, () => ({ path: join(onNode, "real-cluster.ts") }));
    build.onResolve({ filter: /^kvraft$/ }, () => ({
      path: join(library, "client/kv-client.js"),
      external: true,
    }));
    build.onResolve({ filter: /^\..*\.ts$/ }, ({ path, importer }) => {
      const source = relative(join(root, "src"), resolve(importer, "..", path));
      // The servers of a test have a simulated machine. The real one would load bun:sqlite.
      if (source === "server/kv-server.ts" || source === "env/real-env.ts") return undefined;
      const compiled = join(library, source.replace(/\.ts$/, ".js"));
      return existsSync(compiled) ? { path: compiled, external: true } : undefined;
    });
    build.onLoad({ filter: /\/real-env\.ts$/ }, () => ({ contents: "export const realEnv = undefined;" }));
  },
};

test("the tests of the client pass on Node.js", async () => {
  const directory = temporaryDirectory();
  symlinkSync(join(root, "node_modules"), join(directory, "node_modules"));
  const tests = [...new Glob("test/unit/client/*.test.ts").scanSync({ cwd: root, absolute: true })].sort();
  const files = [join(onNode, "node-net.ts"), join(onNode, "node-tls.ts"), ...tests].map((file) =>
    JSON.stringify(file),
  );
  const main = join(directory, "main.ts");
  writeFileSync(
    main,
    `import { describe } from "node:test";
    ${files.map((file) => `describe(${file}, () => void require(${file}));`).join("\n")}`,
  );
  const { outputs } = await Bun.build({
    entrypoints: [main],
    target: "node",
    external: ["expect"],
    plugins: [forNode],
  });
  await Bun.write(join(directory, "main.mjs"), outputs[0]!);
  const variables = { SERVER_BINARY: binary, FREE_PORTS: freePorts(30).join() };
  // The tests make much short-lived garbage. More room for it saves collections.
  const flags = ["--test-reporter=spec", "--max-semi-space-size=128", "--min-semi-space-size=32"];
  const output = await run([runtimes.node, ...flags, "main.mjs"], directory, variables);
  const passed = Number(/ pass (\d+)$/m.exec(output)?.[1]);
  console.log(`${passed} tests of the client passed on Node.js`);
  expect(passed).toBeGreaterThan(150);
});

test("the client and the cluster Level use only the JavaScript of Node.js 26, and Bun only where they run on it", async () => {
  const directory = temporaryDirectory();
  const entrypoints = ["client/kv-client.ts", "client/level/cluster-level.ts"].map((path) =>
    join(root, "src", path),
  );
  const config = {
    extends: join(root, "tsconfig.json"),
    compilerOptions: {
      // Node.js 26 has only parts of ES2026.
      lib: ["es2025", "es2026.collection"],
      types: ["node"],
      typeRoots: [join(root, "node_modules/@types")],
    },
    include: entrypoints,
  };
  writeFileSync(join(directory, "tsconfig.json"), JSON.stringify(config));
  const output = await run([tsc, "-p", directory], root).catch(String);
  const files = new Set(output.match(/^\S+(?=\(\d+,\d+\): error)/gm));
  // The compiler also checks the files of which only types are imported. Node.js never loads them.
  const { metafile } = await Bun.build({ entrypoints, target: "node", packages: "external", metafile: true });
  expect([...files].filter((file) => file in metafile!.inputs).sort(), output).toEqual([
    "src/env/libc.ts",
    "src/env/net/bun-acceptor.ts",
    "src/env/net/bun-net.ts",
    "src/env/net/bun-socket.ts",
    "src/env/net/system-resolver.ts",
    "src/lib/checksum.ts",
  ]);
});
