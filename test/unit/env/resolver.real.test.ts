import { expect, test } from "bun:test";
import { DnsLookup } from "../../../src/env/net/resolver.ts";
import { namesToAsk, parseResolverConfig } from "../../../src/env/net/resolver-config.ts";
import { nameServer } from "../../support/processes/name-server.ts";

// Goal: names resolve as resolv.conf(5) describes.

const namesOf = (file: string, host: string, environment = {}, ownName = "") =>
  namesToAsk(parseResolverConfig(file, environment, ownName), host);

function lookUp(host: string, servers: { address: string }[], file = "") {
  const config = { ...parseResolverConfig(file), servers: servers.map(({ address }) => address) };
  return new DnsLookup(host, config).addresses.then(String, ({ code }) => code);
}

test("a name is completed as resolv.conf(5) describes", () => {
  const file = "nameserver 10.0.0.10\nsearch one.svc two.svc\noptions timeout:1 ndots:2\n";
  expect(namesOf(file, "db1")).toEqual(["db1.one.svc", "db1.two.svc", "db1"]);
  expect(namesOf(file, "db1.a")).toEqual(["db1.a.one.svc", "db1.a.two.svc", "db1.a"]);
  expect(namesOf(file, "db1.a.b")).toEqual(["db1.a.b", "db1.a.b.one.svc", "db1.a.b.two.svc"]);
  expect(namesOf("nameserver 10.0.0.10\n", "db1")).toEqual(["db1"]);
  expect(namesOf("domain one\nsearch two\n", "db1")).toEqual(["db1.two", "db1"]);
  expect(namesOf("search one\ndomain two three\n", "db1")).toEqual(["db1.two", "db1"]);
  expect(namesOf("search . one.\r\n;search two\n search three", "db1")).toEqual(["db1", "db1.one"]);
  expect(namesOf("search one\noptions no-tld-query", "db1")).toEqual(["db1.one"]);
  expect(namesOf("", "db1", {}, "me.site.org")).toEqual(["db1.site.org", "db1"]);
  expect(namesOf(file, "db1", { LOCALDOMAIN: "a b", RES_OPTIONS: "ndots:0" })).toEqual([
    "db1",
    "db1.a",
    "db1.b",
  ]);
});

test("resolv.conf has defaults and caps, and its last option counts", () => {
  expect(parseResolverConfig("")).toMatchObject({ servers: ["127.0.0.1"], timeoutMs: 5000, attempts: 2 });
  const servers = ["nonsense", "::1", "10.0.0.2 # two", "10.0.0.3", "10.0.0.4"].map(
    (ip) => `nameserver ${ip}\n`,
  );
  expect(
    parseResolverConfig(`${servers.join("")}options ndots:2\noptions ndots:99 timeout:99 attempts:99`),
  ).toMatchObject({
    servers: ["::1", "10.0.0.2", "10.0.0.3"],
    ...{ dotsMin: 15, timeoutMs: 30_000, attempts: 5 },
  });
});

test.each([undefined, "SERVFAIL", "REFUSED"])(
  "the next name server is asked if one fails: %p",
  async (reaction) => {
    using first = await nameServer(() => reaction);
    using second = await nameServer((name) => (name === "db.c" ? "10.0.0.1" : "NXDOMAIN"));
    expect(await lookUp("db", [first, second], "search a b c\noptions timeout:30")).toBe("10.0.0.1");
    expect(first.asked).toEqual(["A db.a", "AAAA db.a"]);
  },
);

test("the first name server decides while it answers, also when it is slow and the next one lacks the name", async () => {
  using denying = await nameServer(() => "NXDOMAIN");
  using slow = await nameServer(() => "10.0.0.1", { delayMs: 700 });
  expect(await lookUp("db", [denying, slow])).toBe("ENOTFOUND");
  expect(await lookUp("db", [slow, denying])).toBe("10.0.0.1");
});

test("a failure for one search domain does not hide the next, and is not reported as an unknown host", async () => {
  using server = await nameServer((name) =>
    name.endsWith(".a") ? "SERVFAIL" : name === "db.b" ? "10.0.0.1" : "NXDOMAIN",
  );
  expect(await lookUp("db", [server], "search a b")).toBe("10.0.0.1");
  expect(await lookUp("other", [server], "search a b")).toBe("ESERVFAIL");
});

test("the options attempts, timeout, no-aaaa, single-request and rotate hold", async () => {
  using silent = await nameServer(() => undefined);
  expect(await lookUp("db", [silent], "options timeout:1 attempts:3 single-request")).toBe("ETIMEOUT");
  expect(silent.asked.filter((question) => question === "A db")).toHaveLength(3);
  using one = await nameServer(() => "10.0.0.1");
  using two = await nameServer(() => "10.0.0.2");
  for (let count = 0; count < 2; count++) await lookUp("db", [one, two], "options rotate no-aaaa");
  expect([one.asked, two.asked]).toEqual([["A db"], ["A db"]]);
}, 120_000);
