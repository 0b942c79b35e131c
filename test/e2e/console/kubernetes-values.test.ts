import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { storedValues } from "../../unit/protocols/json/kubernetes-values.ts";
import { startWithHttp } from "../http-cluster.ts";
import { chromiumPath, flawsOf, launchBrowser } from "./browser.ts";
import { consoleUrlOf } from "./console-command.ts";

afterAll(cleanUp);

const { pod, secret, encrypted } = storedValues;
const changed = (value: Uint8Array, from: string, to: string) =>
  Buffer.from(Buffer.from(value).toString("latin1").replaceAll(from, to), "latin1");

test.skipIf(chromiumPath === null)(
  "the console reads Kubernetes' values, and hides a Secret until asked",
  async () => {
    await using cluster = new Cluster({ nodes: 1 });
    const url = await consoleUrlOf(cluster, await startWithHttp(cluster));
    await using client = cluster.client();
    await using browser = await launchBrowser();
    const page = await browser.newPage();
    const see = (text: string | RegExp, within: string) =>
      page.locator(within).filter({ hasText: text }).first().waitFor();
    const showNewest = () => page.getByRole("button", { name: "Show revision" }).first().click();

    await page.goto(`${url}/#watch`);
    await see("Live", "main");
    for (const [key, value] of Object.entries({ pod, secret, encrypted, broken: pod.slice(0, 99) }))
      await client.put(key, value);
    await client.put("secret", changed(secret, "sesame", "barley"));
    await client.put("pod", changed(pod, "nginx:1.27", "nginx:1.28"));
    await see("6 received", "main");
    for (const title of [
      "Pod default/web (v1)",
      "Secret default/login (v1)",
      "Encrypted by Kubernetes (aescbc, key key1)",
    ])
      await see(title, "td");
    await showNewest();
    await see('field2: "nginx:1.28"', "ins");
    await see("kind: Pod", "dialog .value pre");
    expect(await flawsOf(page)).toEqual([]);

    await page.goto(`${url}/#keys?key=broken`);
    await see("6b 38 73 00", "pre.hex");

    await page.goto(`${url}/#keys?key=secret`);
    await see('password: "(hidden, 11 bytes)"', "pre");
    await showNewest();
    await see("Only hidden values differ", ".diff");
    expect(await page.locator("main").textContent()).not.toMatch(/sesame|barley|Hex/);
    await page.locator("dialog").getByRole("button", { name: "Show secret" }).click();
    await see("password: open-sesame", "del");
    await see("password: open-barley", "dialog .value pre");
    await page.keyboard.press("Escape");
    await page.getByRole("button", { name: "Edit" }).click();
    await see(/^6b 38 73 00/, "[aria-label=Value]");
  },
  120_000,
);
