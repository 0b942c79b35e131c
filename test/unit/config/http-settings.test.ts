import { expect, test } from "bun:test";
import { GivenSettings } from "../../../src/config/given-settings.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";

const httpOf = (text: string, variables = {}) =>
  parseServerConfig(`me: 0\nservers: [{ip: a, port: 1}]\n${text}`, "n.yml", new GivenSettings(variables))
    .config.http;

test("there is no HTTP port by default, and variables can set each of its keys", () => {
  expect(httpOf("")).toBeUndefined();
  expect(httpOf("http: {listen: '0.0.0.0:80'}")).toMatchObject({ allowWrites: false });
  expect(
    httpOf("", {
      KVRAFT_HTTP_LISTEN: "[::]:80",
      KVRAFT_HTTP_ALLOWWRITES: "true",
      KVRAFT_HTTP_HOSTS: "[DB]",
      KVRAFT_HTTP_CONNECTIONS: "9",
    }),
  ).toEqual({ listen: { host: "::", port: 80 }, allowWrites: true, hosts: ["db"], connections: 9 });
});

test.each([
  ["{allowWrites: true}", "http.listen: found nothing"],
  ["{listen: 80}", "such as 127.0.0.1:8001"],
  ["{listen: 'a:1'}", "a port that this server does not use"],
  ["{listen: '0.0.0.0:1'}", "a port that this server does not use"],
  ["{port: 80}", "did you mean listen?"],
  ["{listen: 'a:80', allowWrites: maybe}", "true or false"],
  ["{listen: 'a:80', hosts: ['db:80']}", "without a port"],
])("http: %s is refused", (text, problem) => expect(() => httpOf(`http: ${text}`)).toThrow(problem));
