import { expect, test } from "bun:test";
import { BinaryWriter } from "@bufbuild/protobuf/wire";
import { parse } from "yaml";
import { fieldTreeText } from "../../../../src/protocols/json/kubernetes/field-tree.ts";
import {
  kubernetesTitleOf,
  kubernetesTreeOf,
} from "../../../../src/protocols/json/kubernetes/stored-object.ts";
import { World } from "../../cli/world.ts";
import { storedValues } from "./kubernetes-values.ts";

const { pod, secret, configMap, encrypted, json } = storedValues;
const field = (number, ...parts) =>
  new BinaryWriter()
    .tag(number, 2)
    .bytes(Buffer.concat(parts.map((part) => Buffer.from(part))))
    .finish();
const thing = (...body) =>
  Buffer.concat([
    Buffer.from("k8s\0"),
    field(1, field(1, "example.com/v9"), field(2, "Thing")),
    field(2, ...body),
  ]);

async function decoded(value: Uint8Array, ...words: string[]) {
  const world = new World();
  await world.run("put", "--hex", "6b", value.toHex());
  const { status, out, err } = await world.run("get", "--decode", ...(words.length > 0 ? words : ["k"]));
  return status === 0 ? out : `${status} ${err}`;
}

test("get --decode names the metadata, and shows the other fields by their numbers", async () => {
  expect(parse(await decoded(pod))).toMatchObject({
    kind: "Pod",
    metadata: { name: "web", labels: { app: "web" }, ownerReferences: [{ controller: true }] },
    field2: { field2: { field2: "nginx:1.27", field6: { field3: 8080 } } },
  });
  expect(await decoded(configMap)).toEndWith(
    'data:\n  app.conf: |\n    port 80\n    name größe\n  color: "\\u001b[31m"\nbinaryData:\n  blob: "0xff00"\n',
  );
  expect(await decoded(encrypted)).toStartWith(
    "encrypted:\n  provider: aescbc\n  version: v1\n  key: key1\n",
  );
  expect(JSON.parse(await decoded(json)).kind).toBe("CustomResourceDefinition");
  expect(await decoded(pod, "k", "--raw")).toMatch(/^2 .*--raw/);
  expect((await new World().run("get", "k", "--show-secrets")).status).toBe(2);
});

test("a Secret is hidden in each form of get --decode, until it is asked for", async () => {
  for (const words of [["k"], ["k", "k"], ["--prefix", "k"], ["k", "--stale"]])
    for (const format of [[], ["-o", "json"]]) {
      const out = await decoded(secret, ...words, ...format);
      expect(out).toContain("(hidden, 11 bytes)");
      expect(out).not.toMatch(/open-sesame|valueBase64/);
      expect(await decoded(secret, ...words, ...format, "--show-secrets")).toContain("open-sesame");
    }
});

test("a value whose line feeds a terminal has changed is shown as hex, unless it is a Secret", async () => {
  const mangled = (value: Uint8Array) =>
    Uint8Array.from([...value].flatMap((byte) => (byte === 10 ? [13, 10] : byte)));
  expect(await decoded(mangled(pod))).toBe(`${mangled(pod).toHex()}\n`);
  expect(await decoded(mangled(secret))).toMatch(/^kind: Secret\nmalformed: "\(hidden, \d+ bytes\)"\n$/);
});

test("a value that is cut off has a title, and no tree", () => {
  expect(kubernetesTitleOf(pod.subarray(0, 60))).toBe("Pod default/web (v1)");
  // The last four bytes are two empty fields of the envelope.
  for (let end = 0; end < pod.length - 4; end++)
    expect(kubernetesTreeOf(pod.subarray(0, end))).toBeUndefined();
});

test("a kind that nobody has registered is decoded", () => {
  const numbers = new BinaryWriter()
    .tag(3, 0)
    .int64(-1)
    .tag(3, 0)
    .int64(2n ** 60n)
    .finish();
  const value = thing(field(1, field(11, field(1, "__proto__"), field(2, "x"))), numbers);
  expect(fieldTreeText(kubernetesTreeOf(value))).toBe(
    `apiVersion: example.com/v9\nkind: Thing\nmetadata:\n  labels:\n    "__proto__": x\nfield3:\n  - -1\n  - "${2n ** 60n}"`,
  );
});

test("very deep and very wide messages stay bytes", () => {
  let deep = field(2, "x");
  for (let depth = 0; depth < 2000; depth++) deep = field(2, deep);
  for (const body of [deep, field(2, "\x08\x01".repeat(200_000))])
    expect(fieldTreeText(kubernetesTreeOf(thing(body))).split("\n").length).toBeLessThan(30);
});

test("a Secret in JSON is hidden also in its annotations and when it is cut off, but a reference to one is no Secret", () => {
  const treeOf = (text) => kubernetesTreeOf(Buffer.from(text));
  const metadata = { name: "login", annotations: { applied: "hunter2" } };
  const text = JSON.stringify(
    { kind: "Secret", apiVersion: "v1", metadata, stringData: { name: "hunter2" } },
    null,
    2,
  );
  expect(treeOf(text)).toMatchObject({ metadata: { name: "login" } });
  for (const value of [text, text.slice(0, -1)])
    expect(JSON.stringify(treeOf(value))).not.toContain("hunter2");
  expect(treeOf('{"kind":"Gateway","ref":{"kind":"Secret"}}')).toBeUndefined();
});
