import { expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { DerivedCa } from "../../../src/env/crypto/derived-ca.ts";
import { HmacKey } from "../../../src/env/crypto/hmac-key.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";

const caOf = (text) => new DerivedCa(new HmacKey(toUtf8(text.repeat(64))));

test("a key gives the same CA in every release, because applications keep it in their URLs", () => {
  const { subject, publicKey } = new X509Certificate(caOf("a").cert);
  expect([subject, publicKey.export({ format: "jwk" }).x]).toEqual([
    "CN=kvraft 3105c7a9e54a",
    "pyPNgL-lQBY6K8fHG7vExprqtEkyNpBHo6p5ZTELpYY",
  ]);
});

test("any copy of the CA verifies a server, whose certificate identifies only that server, at any time", () => {
  const server = new X509Certificate(caOf("a").issue(["db1.", "10.0.0.1", "fe80::1%eth0"]).cert);
  const [own, other] = ["a", "b"].map((text) => new X509Certificate(caOf(text).cert));
  expect([server.checkIssued(own), server.verify(own.publicKey)].map(Boolean)).toEqual([true, true]);
  expect([server.checkIssued(other), server.verify(other.publicKey)].map(Boolean)).toEqual([false, false]);
  expect(server.subjectAltName).toBe("DNS:db1, IP Address:10.0.0.1, IP Address:FE80:0:0:0:0:0:0:1");
  expect([server.ca, server.keyUsage]).toEqual([false, ["1.3.6.1.5.5.7.3.1"]]);
  for (const { validFromDate, validToDate } of [own, server])
    expect([validFromDate.getTime(), validToDate.getUTCFullYear()]).toEqual([0, 9999]);
});
