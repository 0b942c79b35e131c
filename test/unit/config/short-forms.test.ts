import { expect, test } from "bun:test";
import { GivenSettings } from "../../../src/config/given-settings.ts";
import { reloadConfig } from "../../../src/config/reload.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { serverSettings } from "../../../src/config/settings.ts";

const parse = (text: string, given?) => parseServerConfig(text, "a.yml", given).config;
const one = "me: 0\nservers: [db:5001]\n";

test.each([
  ["servers: [db]", one],
  ["servers: db", one],
  ["servers: [{ip: db}]", one],
  ['servers: ["[::1]"]', 'me: 0\nservers: ["[::1]:5001"]'],
  [`${one}http: 8001`, `${one}http: {listen: 127.0.0.1:8001}`],
  [`${one}etcd: "2379"`, `${one}etcd: {listen: 127.0.0.1:2379}`],
  [`${one}http: 0.0.0.0:80`, `${one}http: {listen: 0.0.0.0:80}`],
])("%j means its long form", (short, long) => {
  expect(parse(short)).toEqual(parse(long));
});

test("a variable adds to a short form", () => {
  const given = new GivenSettings({ KVRAFT_HTTP_ALLOWWRITES: "true" });
  expect(parse(`${one}http: 8001`, given).http).toMatchObject({ listen: { port: 8001 }, allowWrites: true });
});

test.each([
  ["servers: [a, b, c]", "as in me: 0"],
  ["servers: [5001]", "such as localhost:5001"],
  ["servers: [localhost: 5001]", "or localhost:5001"],
  [`${one}http: 70000`, "as in http: 8001"],
  [`${one}quotaBytes: 1GB`, "quotaBytes in the section limits"],
  [`${one}logfile: a`, /the nearest are log\w+, \w+, \w+\)/],
])("%j is answered with an example or a name", (text, advice) => {
  expect(() => parse(text)).toThrow(advice);
});

test("the example for the wrong shape of each section is right", () => {
  const start = "servers: [{ip: db, peerPort: 5002}]\n";
  for (const [key, { keys, example }] of Object.entries(serverSettings)) {
    if (keys === undefined) continue;
    expect(() => parse(`${start}${key}: true`)).toThrow(`as in ${key}: ${example}`);
    expect(() => parse(`${start}${key}: ${example}`)).not.toThrow();
  }
});

test("a given default stays, and is no change for a reload", () => {
  const given = parse(
    `${one}tls: {cert: c, key: k, minVersion: "1.2"}\nlogFormat: text\nmembership: {state: new}\nauditLog: none`,
  );
  expect(given).toMatchObject({
    tls: { rules: { minVersion: "1.2" } },
    logFormat: "text",
    membership: { state: "new" },
  });
  expect(given.auditLog).toBeUndefined();
  expect(reloadConfig(parse(`${one}tls: {cert: c, key: k}`), given)).toMatchObject({
    changed: [],
    restart: [],
  });
});

test("rejoin: false is the same as no rejoin", () => {
  expect(parse(`${one}rejoin: false`)).toEqual(parse(one));
});
