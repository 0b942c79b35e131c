import { describe, expect, spyOn, test } from "bun:test";
import { Alias } from "yaml";
import { defaultHistory, defaultLimits, defaultTimings } from "../../../src/config/defaults.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { KvraftError } from "../../../src/lib/error.ts";

/** Returns the problems of a configuration as they are thrown, each on a line. */
function problemsOf(text: string): string {
  try {
    parseServerConfig(text, "n.yml");
  } catch (error) {
    expect(error).toBeInstanceOf(KvraftError);
    expect((error as KvraftError).code).toBe("CONFIG");
    return (error as KvraftError).message;
  }
  return "none";
}

const three = `servers:
  - {ip: 10.0.0.1, port: 5001}
  - {ip: 10.0.0.2, port: 5001}
  - {ip: 10.0.0.3, port: 5001}
`;

describe("a configuration that works", () => {
  test("has defaults for absent settings", () => {
    const { config, warnings } = parseServerConfig(`me: 1\n${three}`, "n.yml");
    expect(config).toEqual({
      me: 1,
      servers: [
        { host: "10.0.0.1", port: 5001 },
        { host: "10.0.0.2", port: 5001 },
        { host: "10.0.0.3", port: 5001 },
      ],
      dataDir: "data/server2",
      timings: defaultTimings,
      limits: defaultLimits,
      history: defaultHistory,
      logLevel: "info",
    });
    expect(warnings).toEqual([]);
  });

  test("has etcd's timings, and fits the missing ones to those that it gives", () => {
    const timingsOf = (given: string) => {
      const { timings } = parseServerConfig(`me: 1\n${three}timings: {${given}}\n`, "n.yml").config;
      return [timings.heartbeatMs, timings.electionMinMs, timings.electionMaxMs];
    };
    expect(timingsOf("")).toEqual([100, 1000, 2000]);
    expect(timingsOf("tick: 50ms, diskStall: 1s")).toEqual([100, 1000, 2000]);
    for (const given of ["heartbeat: 100ms", "electionMin: 1s", "electionMax: 2s"])
      expect(timingsOf(given)).toEqual([100, 1000, 2000]);
    expect(timingsOf("heartbeat: 20ms")).toEqual([20, 1000, 2000]);
    expect(timingsOf("electionMin: 80ms")).toEqual([16, 80, 160]);
    expect(timingsOf("electionMin: 3s")).toEqual([100, 3000, 6000]);
    expect(timingsOf("electionMax: 701ms")).toEqual([70, 350, 701]);
    expect(timingsOf("electionMax: 10s")).toEqual([100, 1000, 10_000]);
  });

  test("may name another address to listen on, also all addresses of the machine", () => {
    const listenOf = (line: string) => parseServerConfig(`me: 1\n${three}${line}\n`, "n.yml").config.listen;
    expect(listenOf("listen: 0.0.0.0:6001")).toEqual({ host: "0.0.0.0", port: 6001 });
    expect(listenOf('listen: "[::]:5001"')).toEqual({ host: "::", port: 5001 });
    expect(listenOf("listen: db2.example:5001")).toEqual({ host: "db2.example", port: 5001 });
    expect(listenOf("listen: 10.0.0.2:5001")).toBeUndefined();
    expect(listenOf("")).toBeUndefined();
    expect(problemsOf(`me: 1\n${three}listen: 0.0.0.0\n`)).toContain(
      'n.yml:6: listen: found "0.0.0.0"; wanted HOST:PORT, such as 0.0.0.0:5001 or "[::]:5001"',
    );
    expect(problemsOf(`me: 1\n${three}listen: 0:5001\n`)).toContain("n.yml:6: listen:");
  });

  test("never uses the address that means all addresses as an ip, and names each server once", () => {
    for (const ip of ["0.0.0.0", "'::'", "'::0'", "'0:0:0:0:0:0:0:0'", "'::ffff:0.0.0.0'", "'::ffff:0:0'"])
      expect(problemsOf(`me: 0\nservers: [{ip: ${ip}, port: 5001}]\n`)).toContain(
        "wanted an address at which others find this server; to listen on all addresses, set the key listen",
      );
    for (const ip of ["'0'", "000.0.0.0", "'0x0'", "0x7f.1", "'127.1'"])
      expect(problemsOf(`me: 0\nservers: [{ip: ${ip}, port: 5001}]\n`)).toContain(
        "wanted an IP address or a host name",
      );
    const pairs = [
      ["'::1'", "'0:0:0:0:0:0:0:1'"],
      ["127.0.0.1", "'::ffff:127.0.0.1'"],
      ["localhost", "127.0.0.1"],
      ["DB1.example", "db1.example"],
    ];
    for (const [one, other] of pairs)
      expect(
        problemsOf(
          `me: 0\nservers: [{ip: ${one}, port: 5001}, {ip: ${other}, port: 5001}, {ip: c, port: 1}]\n`,
        ),
      ).toContain("wanted an address of its own (servers[0] has this one)");
  });

  test("may set every key", () => {
    const text = `me: 0
servers: [{ip: db1.example, port: "5001"}]
dataDir: /var/lib/kvraft
timings: {tick: 5, heartbeat: 100ms, electionMin: 1s, electionMax: 1.5s, diskStall: 1m}
limits:
  keyBytes: 1KiB
  valueBytes: 1MiB
  connections: 10
  requestsInFlight: 20
  clientOutputBytes: 2MiB
  memtableBytes: 3MiB
  segmentBytes: 4194304
  logTailEntries: 30
  clientBytes: 7MiB
  logTailBytes: 6MiB
  agreementEntries: 40
  uncommittedBytes: 5MiB
history: {revisions: 5, age: 1m, bytes: 0}
logLevel: debug
`;
    expect(parseServerConfig(text, "n.yml").config).toEqual({
      me: 0,
      servers: [{ host: "db1.example", port: 5001 }],
      dataDir: "/var/lib/kvraft",
      hasGivenTimings: true,
      timings: {
        tickMs: 5,
        heartbeatMs: 100,
        electionMinMs: 1000,
        electionMaxMs: 1500,
        diskStallMs: 60_000,
      },
      limits: {
        quotaBytes: 0,
        transferBytesPerSecond: 256 * 1024 * 1024,
        keyBytes: 1024,
        valueBytes: 1024 ** 2,
        connections: 10,
        requestsInFlight: 20,
        clientOutputBytes: 2 * 1024 ** 2,
        clientBytes: 7 * 1024 ** 2,
        memtableBytes: 3 * 1024 ** 2,
        segmentBytes: 4 * 1024 ** 2,
        logTailEntries: 30,
        logTailBytes: 6 * 1024 ** 2,
        agreementEntries: 40,
        uncommittedBytes: 5 * 1024 ** 2,
      },
      history: { revisions: 5, ageMs: 60_000, bytes: 0, leastMs: 60_000, automatic: true },
      logLevel: "debug",
    });
  });

  test("may use anchors, aliases and merge keys", () => {
    const text = `me: 0
servers:
  - &first {ip: &ip 10.0.0.1, port: 1}
  - {ip: *ip, port: 2}
  - {<<: *first, port: 3}
`;
    expect(parseServerConfig(text, "n.yml").config.servers).toEqual([
      { host: "10.0.0.1", port: 1 },
      { host: "10.0.0.1", port: 2 },
      { host: "10.0.0.1", port: 3 },
    ]);
  });

  test("may leave a key or a section without a value", () => {
    const { config } = parseServerConfig(`me: 0\n${three}logLevel:\ntimings:\nlimits:\n`, "n.yml");
    expect(config.logLevel).toBe("info");
    expect(config.timings).toEqual(defaultTimings);
  });

  test("may use the limit of each relation between settings", () => {
    const text = `me: 0
${three}timings: {tick: 20, heartbeat: 20, electionMin: 21, electionMax: 22}
limits: {keyBytes: 1, valueBytes: 1MiB, clientOutputBytes: 1052673, segmentBytes: 1052673, uncommittedBytes: 1052673}
`;
    expect(problemsOf(text)).toBe("none");
    for (const key of ["clientOutput", "segment", "uncommitted"])
      expect(problemsOf(text.replace(`${key}Bytes: 1052673`, `${key}Bytes: 1052672`))).toBe(
        `n.yml:7: limits.${key}Bytes: found 1028KiB; wanted at least 1052673: keyBytes, valueBytes and 4KiB around them`,
      );
  });

  test("has an odd number of servers, or a warning that says why it should", () => {
    for (const count of [1, 2, 3, 4, 5, 6, 7]) {
      const items = Array.from({ length: count }, (_, index) => `  - {ip: 10.0.0.${index + 1}, port: 1}\n`);
      const { config, warnings } = parseServerConfig(`me: 0\nservers:\n${items.join("")}`, "n.yml");
      expect(config.servers.length).toBe(count);
      expect(warnings.length).toBe(count % 2 === 0 ? 1 : 0);
      if (count === 4)
        expect(warnings[0]).toBe(
          "n.yml:2: servers: found 4; wanted an odd number: 4 servers tolerate no more failures than 3; use 5",
        );
    }
  });
});

describe("a configuration with a problem", () => {
  const golden: [name: string, text: string, problems: string][] = [
    ["an empty file", "", "n.yml:1: found an empty file; wanted settings, such as servers: [localhost:5001]"],
    [
      "comments alone",
      "# x\n",
      "n.yml:1: found an empty file; wanted settings, such as servers: [localhost:5001]",
    ],
    ["a list", "\n- 1\n", "n.yml:2: found a list; wanted settings, such as servers: [localhost:5001]"],
    [
      "a password",
      "hunter2",
      "n.yml:1: found plain text; wanted settings, such as servers: [localhost:5001]",
    ],
    ["a missing space", "me:0", 'n.yml:1: found "me:0"; wanted settings, such as servers: [localhost:5001]'],
    ["a tab", "me: 0\n\tservers: 1", "n.yml:2: not valid YAML: Tabs are not allowed as indentation"],
    ["an open quote", "me: 'x", "n.yml:1: not valid YAML: Missing closing 'quote"],
    ["an unknown tag", `me: !foo 0\n${three}`, "n.yml:1: not valid YAML: Unresolved tag: !foo"],
    [
      "a key twice",
      `me: 0\n${three}me: 1\n`,
      "n.yml:6: me: found the key a second time; wanted it once (it stands on line 1)",
    ],
    [
      "an unknown key that is similar to a known one",
      `me: 0\n${three}datadir: x\n`,
      `n.yml:6: unknown key "datadir" (did you mean dataDir?); "kvraft config example" prints all settings`,
    ],
    [
      "an unknown key that is similar to no other",
      `me: 0\n${three}colour: red\n`,
      `n.yml:6: unknown key "colour" (the nearest are logLevel, protocols, logFormat); "kvraft config example" prints all settings`,
    ],
    [
      "an unknown key of a section",
      `me: 0\n${three}timings:\n  heartBeat: 5ms\n`,
      'n.yml:7: timings: unknown key "heartBeat" (did you mean heartbeat?); wanted one of tick, heartbeat, electionMin, electionMax, diskStall',
    ],
    [
      "a host for an ip",
      "me: 0\nservers:\n  - host: a\n    port: 1\n",
      'n.yml:3: servers[0]: unknown key "host" (did you mean ip?); wanted one of ip, port, peerPort, name\n' +
        "n.yml:3: servers[0].ip: found nothing; wanted a host, as in {ip: localhost, port: 5001} or localhost:5001",
    ],
    [
      "a name for an ip",
      "me: 0\nservers:\n  - name: db1\n    port: 1\n",
      "n.yml:3: servers[0].ip: found nothing; wanted an IP address or a host name; the key name is only what people call " +
        "this server",
    ],
    [
      "a name that is a node id, and one that begins with a digit",
      "me: 0\nservers: [{ip: a, port: 1, name: aaaabbbbccccdddd}, {ip: b, port: 1, name: 7}, {ip: c, port: 1}]\n",
      ['"aaaabbbbccccdddd"', "7"]
        .map(
          (found, at) =>
            `n.yml:2: servers[${at}].name: found ${found}; wanted a name of at most 63 letters, digits, -, _ and . that ` +
            "begins with a letter and is no node id, such as alpha",
        )
        .join("\n"),
    ],
    [
      "a name twice",
      "me: 0\nservers:\n  - {ip: a, port: 1, name: x}\n  - {ip: b, port: 1, name: X}\n  - {ip: c, port: 1}\n",
      'n.yml:4: servers[1]: found "x"; wanted a name of its own (servers[0] has this one)',
    ],
    [
      "a peer port that is the port for clients",
      "me: 0\nservers: [{ip: a, port: 1, peerPort: 1}]\n",
      "n.yml:2: servers[0].peerPort: found 1; wanted another port than the one for clients; without peerPort one port " +
        "serves both",
    ],
    [
      "a peer port that another server has",
      "me: 0\nservers:\n  - {ip: a, port: 1}\n  - {ip: a, port: 2, peerPort: 1}\n  - {ip: c, port: 1}\n",
      "n.yml:4: servers[1]: found a:1; wanted an address of its own (servers[0] has this one)",
    ],
    [
      "peerListen without a peerPort",
      `me: 0\n${three}peerListen: 0.0.0.0:6001\n`,
      "n.yml:6: peerListen: found it without a peerPort; wanted a peerPort of this server in servers, where the others " +
        "find it, or no peerListen",
    ],
    [
      "no me",
      three,
      "n.yml:1: me: found nothing; wanted this server's index in servers, from 0 to 2, as in me: 0 or --me 0",
    ],
    ["me beyond the list", `me: 3\n${three}`, "n.yml:1: me: found 3; wanted a whole number from 0 to 2"],
    ["a negative me", `me: -1\n${three}`, "n.yml:1: me: found -1; wanted a whole number from 0 to 2"],
    ["me as text", `me: one\n${three}`, 'n.yml:1: me: found "one"; wanted a whole number from 0 to 2'],
    ["a broken me", `me: 0.5\n${three}`, "n.yml:1: me: found 0.5; wanted a whole number from 0 to 2"],
    [
      "no servers",
      "me: 0\n",
      "n.yml:1: servers: found nothing; wanted a list of 1 to 15 servers, as in servers: [localhost:5001]",
    ],
    [
      "an empty list of servers",
      "me: 0\nservers: []\n",
      "n.yml:2: servers: found 0 servers; wanted a list of 1 to 15 servers, as in servers: [localhost:5001]",
    ],
    [
      "a server without a host",
      "me: 0\nservers:\n  - 5001\n",
      "n.yml:3: servers[0]: found 5001; wanted an address such as localhost:5001, or a mapping such as {ip: localhost, port: 5001}",
    ],
    [
      "a port out of range",
      "me: 0\nservers: [{ip: a, port: 65536}]\n",
      "n.yml:2: servers[0].port: found 65536; wanted a port from 1 to 65535",
    ],
    [
      "a port that is not a number",
      "me: 0\nservers: [{ip: a, port: http}]\n",
      'n.yml:2: servers[0].port: found "http"; wanted a port from 1 to 65535',
    ],
    [
      "an ip that is not an address",
      "me: 0\nservers: [{ip: 10.0.0.256, port: 1}]\n",
      'n.yml:2: servers[0].ip: found "10.0.0.256"; wanted an IP address or a host name',
    ],
    [
      "an address twice",
      "me: 0\nservers:\n  - {ip: A, port: 1}\n  - {ip: b, port: 1}\n  - {ip: a, port: 1}\n",
      "n.yml:5: servers[2]: found a:1; wanted an address of its own (servers[0] has this one)",
    ],
    [
      "an alias without an anchor",
      `me: *x\n${three}`,
      "n.yml:1: me: found the alias *x without an earlier anchor; wanted a whole number from 0 to 2",
    ],
    [
      "a mapping merged into itself",
      "me: 0\nservers:\n  - &a {<<: *a, ip: a, port: 1}\n",
      "n.yml:3: servers[0].<<: found the alias *a without an earlier anchor; wanted a mapping, such as the alias of one",
    ],
    [
      "a data directory without a name",
      `me: 0\n${three}dataDir: ""\n`,
      'n.yml:6: dataDir: found ""; wanted a path as text',
    ],
    [
      "a data directory that begins with ~name",
      `me: 0\n${three}dataDir: ~anna/kvraft\n`,
      'n.yml:6: dataDir: found "~anna/kvraft"; wanted a full path, because ~ stands only for the home directory of this process, as in ~/data (./~ is a directory of that name)',
    ],
    [
      "a section that is not a mapping",
      `me: 0\n${three}timings: fast\n`,
      'n.yml:6: timings: found "fast"; wanted a mapping, as in timings: {heartbeat: 100ms}',
    ],
    [
      "a duration with an unknown unit",
      `me: 0\n${three}timings:\n  tick: 10 lightyears\n`,
      'n.yml:7: timings.tick: found "10 lightyears"; wanted a duration from 1ms to 1s, such as 50ms or 5s',
    ],
    [
      "a heartbeat shorter than a tick",
      `me: 0\n${three}timings: {heartbeat: 5ms}\n`,
      "n.yml:6: timings.heartbeat: found 5ms; wanted at least tick (10ms)",
    ],
    [
      "a heartbeat as long as the election timeout",
      `me: 0\n${three}timings:\n  heartbeat: 1s\n`,
      "n.yml:7: timings.electionMin: found 1s (the default); wanted more than heartbeat (1s)",
    ],
    [
      "election timeouts in the wrong order",
      `me: 0\n${three}timings:\n  electionMin: 1s\n  electionMax: 1s\n`,
      "n.yml:8: timings.electionMax: found 1s; wanted more than electionMin (1s)",
    ],
    [
      "a size that is not a size",
      `me: 0\n${three}limits: {valueBytes: 8M}\n`,
      'n.yml:6: limits.valueBytes: found "8M"; wanted a size from 1B to 16MiB, such as 8MB or 8MiB',
    ],
    [
      "a largest value that does not fit into a log segment",
      `me: 0\n${three}limits:\n  segmentBytes: 8MiB\n`,
      "n.yml:7: limits.segmentBytes: found 8MiB; wanted at least 8458240: keyBytes, valueBytes and 4KiB around them",
    ],
    [
      "an unknown log level",
      `me: 0\n${three}logLevel: verbose\n`,
      'n.yml:6: logLevel: found "verbose"; wanted one of error, warn, info, debug',
    ],
  ];
  for (const [name, text, problems] of golden)
    test(`is refused: ${name}`, () => {
      expect(problemsOf(text)).toBe(problems);
    });

  test("is refused with every problem, in the order of the file", () => {
    const text = `mee: 0
servers:
  - ip: 10.0.0.1
    port: 0
  - ip: "no host!"
    port: 5001
timings:
  tick: 0
  heartbeat: 2s
limits:
  connections: many
logLevel: loud
`;
    expect(problemsOf(text)).toBe(
      [
        `n.yml:1: unknown key "mee" (did you mean me?); "kvraft config example" prints all settings`,
        "n.yml:1: me: found nothing; wanted this server's index in servers, from 0 to 1, as in me: 0 or --me 0",
        "n.yml:4: servers[0].port: found 0; wanted a port from 1 to 65535",
        'n.yml:5: servers[1].ip: found "no host!"; wanted an IP address or a host name',
        "n.yml:8: timings.tick: found 0; wanted a duration from 1ms to 1s, such as 50ms or 5s",
        "n.yml:9: timings.electionMin: found 1s (the default); wanted more than heartbeat (2s)",
        'n.yml:11: limits.connections: found "many"; wanted a whole number from 1 to 1000000',
        'n.yml:12: logLevel: found "loud"; wanted one of error, warn, info, debug',
      ].join("\n"),
    );
  });

  test("is refused with one line for each problem, also for control characters in the file", () => {
    expect(problemsOf('"a\\n\\e[2J": { x: 1 }\n"a\\n\\e[2J": 2\nme: 0\nservers: [{ ip: a, port: 1 }]')).toBe(
      [
        `n.yml:1: unknown key "a\\n\\u001b[2J" (the nearest are dataDir, auditLog, keySeparators); "kvraft config example" prints all settings`,
        "n.yml:2: a??[2J: found the key a second time; wanted it once (it stands on line 1)",
      ].join("\n"),
    );
  });

  test("with merges of merges or many aliases is read in a time that grows only with its length", () => {
    const merges = Array.from(
      { length: 30 },
      (_, at) => `a${at + 1}: &a${at + 1} { <<: *a${at}, <<: *a${at} }\n`,
    );
    const aliases = "  - *s\n".repeat(5000);
    // If each merge doubled the time, the test would hang. To resolve an alias, the library searches the whole document.
    using searches = spyOn(Alias.prototype, "resolve");
    problemsOf(`a0: &a0 { tick: 10ms }\n${merges.join("")}timings: *a30\n`);
    problemsOf(`s: &s { ip: a, port: 1 }\nservers:\n${aliases}`);
    expect(searches).toHaveBeenCalledTimes(0);
  });
});

test("upgrade.finalizeAfter is a duration or never, and an empty section counts as given", () => {
  const upgradeOf = (text) =>
    parseServerConfig(`me: 0\nservers: [{ip: 127.0.0.1, port: 5001}]\n${text}`, "n.yml").config.upgrade;
  expect(upgradeOf("")).toBeUndefined();
  expect(upgradeOf("upgrade:")).toEqual({ finalizeAfterMs: 7 * 86_400_000 });
  expect(upgradeOf("upgrade: {finalizeAfter: 0}")).toEqual({ finalizeAfterMs: 0 });
  expect(upgradeOf("upgrade: {finalizeAfter: 36h}")).toEqual({ finalizeAfterMs: 36 * 3_600_000 });
  expect(upgradeOf("upgrade: {finalizeAfter: never}")).toEqual({ finalizeAfterMs: "never" });
  expect(() => upgradeOf("upgrade: {finalizeAfter: later}")).toThrow("such as 7d, or never");
});

test.each([
  ["localhost", "127.0.0.1"],
  ["127.0.0.1", "localhost"],
])("a server named %s keeps its listeners on %s, because only the name includes ::1", (name, host) => {
  const text = `servers: [{ip: ${name}, port: 1, peerPort: 2}]\nlisten: ${host}:1\npeerListen: ${host}:2\n`;
  expect(parseServerConfig(text, "n.yml").config).toMatchObject({
    listen: { host, port: 1 },
    peerListen: { host, port: 2 },
  });
});
