import { expect, test } from "bun:test";
import { reloadConfig } from "../../../src/config/reload.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { serverSettings } from "../../../src/config/settings.ts";

const rows = Object.entries(serverSettings).flatMap(([key, row]) => [
  { ...row, name: key },
  ...Object.entries(row.keys ?? {}).map(([inner, each]) => ({ ...each, name: `${key}.${inner}` })),
]);
const namesOf = (isChosen) => rows.filter(isChosen).map(({ name }) => name);

test("each setting has exactly one of default, preset and unset", () => {
  const kinds = ["default", "preset", "unset", "keys"];
  expect(namesOf((row) => kinds.filter((kind) => kind in row).length !== 1)).toEqual([]);
});

test("a setting that earlier releases refuse has no preset, with which it would always count as given", () => {
  expect(namesOf((row) => "since" in row && "preset" in row)).toEqual([]);
});

test("only the settings that reload.ts applies are marked as live", () => {
  const applied = ["tls", "peerTls", "clusterKey", "history", "logLevel"];
  expect(namesOf(({ isLive, name }) => isLive && !name.startsWith("limits."))).toEqual(applied);
});

test("a reload reports the change of every number and switch", () => {
  const parse = (file) => parseServerConfig(JSON.stringify(file), "a.yml").config;
  const base = {
    ...{ me: 0, servers: ["localhost:1"], rejoin: true, backup: { to: "b" }, limits: { quotaBytes: "1GiB" } },
    ...{ http: { listen: ":2" }, etcd: { listen: ":3" }, tls: { cert: "c", key: "k" } },
  };
  // These need further settings.
  const tried = rows.filter(({ name }) => !/^(peerTls|standby|etcd.nativeClients|levelMax)/.test(name));
  const ignored = tried.filter((row) => {
    const [key, inner] = row.name.split(".");
    const old = row.name === "limits.quotaBytes" ? 2 ** 30 : (base[row.name] ?? row.preset ?? row.default);
    if ((typeof old !== "number" && typeof old !== "boolean") || key === "me") return false;
    const value = typeof old === "boolean" ? !old : old === 0 ? 1 : key === "timings" ? old / 2 : old - 1;
    const file = { ...base, [key]: inner ? { ...base[key], [inner]: value } : value };
    const { changed, restart } = reloadConfig(parse(base), parse(file));
    return changed.length + restart.length === 0;
  });
  expect(ignored.map(({ name }) => name)).toEqual([]);
});

test("a reload reports no setting that is spelled out at its default", () => {
  const parse = (file) => parseServerConfig(JSON.stringify(file), "a.yml").config;
  const base = {
    ...{ me: 0, servers: [{ ip: "localhost", port: 1, peerPort: 4 }], backup: { to: "b" } },
    ...{ http: { listen: ":2" }, etcd: { listen: ":3" }, standby: { of: "http://localhost:5" } },
    ...{
      tls: { cert: "c", key: "k", clientCa: "a", crl: "r" },
      peerTls: { cert: "c", key: "k", ca: "a", crl: "r" },
    },
  };
  // Giving one of these changes other defaults.
  const tried = rows.filter(({ name }) => !/^(timings.(heartbeat|election)|etcd.tokenTtl)/.test(name));
  const reported = tried.filter((row) => {
    const [key, inner] = row.name.split(".");
    const value = row.preset ?? row.default ?? { logTo: "stderr", keySeparators: "/:" }[row.name];
    if (value === undefined) return false;
    const file = { ...base, [key]: inner ? { ...base[key], [inner]: value } : value };
    const { changed, restart } = reloadConfig(parse(base), parse(file));
    return changed.length + restart.length > 0;
  });
  expect(reported.map(({ name }) => name)).toEqual([]);
});
