import { expect, test } from "bun:test";
import { formatAddress } from "../../../src/address/address.ts";
import { formatClientUrl, parseClientUrl } from "../../../src/client/client-url.ts";
import vectors from "../../support/vectors/urls.json" with { type: "json" };

const der = Buffer.concat([Buffer.from([0x30, 0x82, 1, 0]), Buffer.alloc(256, 0xfb)]).toString("base64url");

test("the URL of servers on the default port parses as a URL", () => {
  const url = formatClientUrl(parseClientUrl("kvrafts://u:p@db1:5001,db2:5001,db3:15001"));
  expect(new URL(url).host).toBe("db1,db2,db3:15001");
});

test("a URL keeps its servers, any login and all its CAs", () => {
  const text = `kvrafts://a%40b:p%3A%2F%3F%25%40@db1,[::1]:7?ca=${der},${der}`;
  const url = parseClientUrl(` ${text}\n`);
  expect(url.login).toEqual({ user: "a@b", password: "p:/?%@" });
  expect(url.servers).toEqual([
    { host: "db1", port: 5001 },
    { host: "::1", port: 7 },
  ]);
  expect(formatClientUrl(url)).toBe(text);
  expect(parseClientUrl("kvraft://u:p@db1")).toMatchObject({ servers: [{ port: 5001 }], tls: undefined });
  expect(parseClientUrl("kvrafts://db1/")).toMatchObject({ login: undefined, tls: {} });
});

test.each([
  ["kvrafts://u:SECRET@", "wanted kvrafts://"],
  ["kvrafts://u:SECRET@x@db1", "wanted kvrafts://"],
  ["kvrafts://u:SECRET/1@db1", "wanted kvrafts://"],
  ["kvrafts://u:SECRET", "not a host:port"],
  ["kvrafts://SECRET@db1", "both a user and a password"],
  ["kvrafts://u:SECRET%@db1", "%25"],
  ["kvrafts://u:SECRET@db1?password=SECRET", "other than ca"],
  [`kvraft://u:SECRET@db1?ca=${der}`, "needs the scheme kvrafts"],
  [`kvrafts://u:SECRET@db1?ca=${der.slice(0, -4)}`, "incomplete"],
  ["kvrafts://u:SECRET@db1?ca=", "incomplete"],
])("refuses URL %# without quoting it", (text, reason) => {
  expect(() => parseClientUrl(text)).toThrow(reason);
  expect(() => parseClientUrl(text)).not.toThrow("SECRET");
});

test("a URL means what the vectors for all languages say", () => {
  for (const { url, ...meaning } of vectors.urls) {
    const { servers, login, tls } = parseClientUrl(url);
    expect({
      servers: servers.map(formatAddress),
      login: login && [login.user, login.password],
      authorities: tls && (tls.ca ?? "").split("BEGIN").length - 1,
    }).toEqual(meaning);
  }
  for (const { url, problem } of vectors.invalid)
    expect(() => parseClientUrl(url)).toThrow(new RegExp(`^(?!.*SECRET).*${problem}`));
});
