/**
 * Resolves a command's cluster for each combination of files, variables and flags, with this build and with the sources of
 * 0.17.0, and prints the outcomes as JSON. It writes /etc/kvraft, so its test gives it an /etc of its own.
 */
import { chownSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { formatAddress } from "../../../../src/address/address.ts";
import { newClusterKey } from "../../../../src/cli/cert/key.ts";
import { processContext } from "../../../../src/cli/main/process-context.ts";
import { resolveTarget } from "../../../../src/cli/resolve-target.ts";
import { withClient } from "../../../../src/cli/with-client.ts";

const [sources, home] = [process.argv[2], process.cwd()];
const old = {
  ...(await import(`${sources}/src/cli/endpoints.ts`)),
  ...(await import(`${sources}/src/cli/with-client.ts`)),
};

const typo = "histroy: {age: 1d}\n";
const open = (name, port) => `servers: [127.0.0.1:${port}]\nbackup: {to: b, keyFile: ${name}.backup}\n`;
const secure = (name, port) => `${open(name, port)}secure: true\nclusterKey: ${home}/${name}.key\n`;
const serverStates = (name, port) => ({
  absent: undefined,
  open: open(name, 5001),
  secure: secure(name, port),
  "broken open": open(name, 5001) + typo,
  "broken secure": secure(name, port) + typo,
  "foreign open": open(name, 5001),
  "foreign secure": secure(name, port),
});
const clientStates = (port) => ({
  open: `servers: [127.0.0.1:${port}]\ntimeout: 2s\n`,
  secure: `servers: [127.0.0.1:${port}]\ntls: {ca: ${port}.crt}\n`,
  broken: `servers: [127.0.0.1:${port}]\n${typo}`,
  foreign: `servers: [127.0.0.1:${port}]\n`,
});

const files = {
  client: { path: "kvraft.client.yml", states: { absent: undefined, ...clientStates(8001) } },
  user: { path: `${home}/.config/kvraft/client.yml`, states: { absent: undefined, ...clientStates(5001) } },
  local: {
    path: "kvraft.yml",
    states: {
      ...serverStates("local", 6001),
      "open elsewhere": open("local", 6001),
      "incomplete elsewhere": "servers: [127.0.0.1:6001]\nbackup: {every: 1h}\n",
      "without servers": "dataDir: d\n",
      manifest: "# A comment\n---\napiVersion: v1\nsecure: true\n---\nkind: Service\n",
    },
  },
  system: { path: "/etc/kvraft/kvraft.yml", states: serverStates("system", 7001) },
};

const user = { KVRAFT_USER: "ada", KVRAFT_PASSWORD: "secret" };
/** The flags and the variables. */
const inputs = {
  nothing: [{}, {}],
  "-e": [{ endpoints: "127.0.0.1:7001" }, {}],
  "-e and a user": [{ endpoints: "127.0.0.1:6001" }, user],
  "-c kvraft.yml": [{ configPath: "kvraft.yml" }, {}],
  "--cacert and --user": [{ tls: { ca: "ca.crt" }, user: "bob", timeoutMs: 9000 }, user],
  KVRAFT_URL: [{}, { KVRAFT_URL: "kvraft://127.0.0.1:9001" }],
  KVRAFT_ENDPOINTS: [{}, { KVRAFT_ENDPOINTS: "127.0.0.1:6001" }],
  KVRAFT_SERVERS: [
    {},
    { KVRAFT_SERVERS: "127.0.0.1:9001", KVRAFT_SECURE: "true", KVRAFT_CLUSTERKEY: "variable.key" },
  ],
};

const real = processContext();

async function outcomeOf(resolve, connect, [settings, environment]) {
  const reads = [];
  let opened;
  const context = {
    ...real,
    environment,
    homeDir: home,
    readFile: (path, bytesMax) => reads.push(path) && real.readFile(path, bytesMax),
    openClient: async (...given) => {
      opened = given;
      return { close() {} };
    },
  };
  const outcome = await attempt(async () => {
    const target = await resolve(context, settings);
    await connect(context, settings, async () => 0, { target, endpoints: target });
    const [servers, timeoutMs, , { user, password, tls }] = opened;
    const { source, keyHolder, backupKeyFile } = target;
    const key = keyHolder && `${Bun.hash(keyHolder.exportCa())}`;
    const backupKey = await attempt(
      typeof backupKeyFile === "function" ? backupKeyFile : () => backupKeyFile,
    );
    return {
      servers: servers.map(formatAddress).join(),
      source,
      timeoutMs,
      user,
      password,
      tls,
      key,
      backupKey,
    };
  });
  return { outcome, readsTwice: new Set(reads).size < reads.length };
}

async function attempt(run) {
  try {
    return await run();
  } catch (error) {
    if (!["USAGE", "CONFIG", "NOT_FOUND"].includes(error.code)) throw error;
    return "refused";
  }
}

/** Writes each combination of the files' states, and yields the names of these states. */
function* combinations([first, ...others], chosen = {}) {
  if (first === undefined) return yield chosen;
  const { path, states } = files[first];
  for (const [state, text] of Object.entries(states)) {
    // ./kvraft.client.yml hides the user's file, so one state of that file suffices beside it.
    if (first === "user" && chosen.client !== "absent" && state !== "secure") continue;
    rmSync(path, { force: true });
    if (text !== undefined) writeFileSync(path, text);
    if (state.startsWith("foreign")) chownSync(path, 4321, 4321);
    yield* combinations(others, { ...chosen, [first]: state });
  }
}

for (const path of ["/etc/kvraft", `${home}/.config/kvraft`]) mkdirSync(path, { recursive: true });
for (const name of ["local", "system", "variable"]) writeFileSync(`${name}.key`, newClusterKey());
const rows = [];
for (const states of combinations(Object.keys(files)))
  for (const [input, given] of Object.entries(inputs)) {
    const before = (await outcomeOf(old.resolveEndpoints, old.withClient, given)).outcome;
    const { outcome: now, readsTwice } = await outcomeOf(resolveTarget, withClient, given);
    rows.push({ ...states, input, before, now, readsTwice });
  }
await Bun.write(Bun.stdout, JSON.stringify(rows));
