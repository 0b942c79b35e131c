import { expect, test } from "bun:test";
import { parseClientConfig } from "../../../src/config/client-config.ts";

const servers = "servers: [{ip: 10.0.0.1, port: 5001}, {ip: '::1', port: 5002}]\n";

test("the file of a client names the servers, and a timeout that is 5 seconds by default", () => {
  expect(parseClientConfig(`${servers}timeout: 250ms\n`, "c.yml")).toEqual({
    servers: [
      { host: "10.0.0.1", port: 5001 },
      { host: "::1", port: 5002 },
    ],
    clusterId: undefined,
    timeoutMs: 250,
  });
  expect(parseClientConfig(servers, "c.yml").timeoutMs).toBe(5000);
});

test("a client can use the file of a server", () => {
  const config = parseClientConfig(`me: 1\n${servers}dataDir: x\n`, "n.yml");
  expect(config.servers.length).toBe(2);
  expect(() => parseClientConfig(`me: 2\n${servers}`, "n.yml")).toThrow(
    "n.yml:1: me: found 2; wanted a whole number from 0 to 1",
  );
});

test("a problem in the file of a client names the file, the line and the key", () => {
  expect(() => parseClientConfig("servers:\ntimout: 5s\n", "c.yml")).toThrow(
    "c.yml:1: servers: found nothing; wanted a list of 1 to 15 servers, as in servers: [localhost:5001]\n" +
      'c.yml:2: unknown key "timout" (did you mean timeout?); wanted one of servers, timeout, clusterId',
  );
  expect(() => parseClientConfig(`${servers}timeout: soon\n`, "c.yml")).toThrow(
    'c.yml:2: timeout: found "soon"; wanted a duration from 1ms to 1h, such as 50ms or 5s',
  );
});

test("a cluster is named by 16 hexadecimal digits, in quotes or not, also when they look like a number", () => {
  for (const id of [
    "a1b2c3d4e5f60718",
    "A1B2C3D4E5F60718",
    "0123456789012345",
    "12e4567890123456",
    "9999999999999999",
  ])
    for (const text of [id, `"${id}"`])
      expect(parseClientConfig(`${servers}clusterId: ${text}\n`, "c.yml").clusterId).toBe(id.toLowerCase());
  expect(parseClientConfig(`${servers}clusterId: null\n`, "c.yml").clusterId).toBeUndefined();
  for (const wrong of ["a1b2", "a1b2c3d4e5f60718a", "xyz", "true", "[a1b2c3d4e5f60718]"])
    expect(() => parseClientConfig(`${servers}clusterId: ${wrong}\n`, "c.yml")).toThrow(
      /c\.yml:2: clusterId: found .*; wanted 16 hexadecimal digits/,
    );
});
