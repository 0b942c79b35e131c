import { afterAll, beforeAll } from "bun:test";
import type { Browser } from "playwright-core";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { startWithHttp } from "../http-cluster.ts";
import { launchBrowser } from "./browser.ts";
import { consoleUrlOf } from "./console-command.ts";
import { TeamTab } from "./team-tab.ts";

/** One server without authentication, and a browser, for the tests of a `describe`. */
export class OpenConsole {
  cluster!: Cluster;
  client!: KVClient;
  url!: string;
  browser!: Browser;

  constructor() {
    beforeAll(async () => {
      this.cluster = new Cluster({ nodes: 1 });
      this.url = await consoleUrlOf(this.cluster, await startWithHttp(this.cluster));
      this.client = this.cluster.client({ timeoutMs: 30_000 });
      this.browser = await launchBrowser();
    });
    afterAll(async () => {
      await this.browser?.close();
      await this.cluster?.[Symbol.asyncDispose]();
      await cleanUp();
    });
  }

  open(hash: string, url = this.url): Promise<TeamTab> {
    return TeamTab.openAsAnybody(this.browser, url, hash);
  }

  /** Stores a value, and opens it in the editor. */
  async edit(key: string, value: string): Promise<TeamTab> {
    await this.client.put(key, value);
    const tab = await this.open(`#keys?key=${key}`);
    await tab.edit();
    return tab;
  }

  /** Returns the stored text with its byte order mark. */
  async textOf(key: string): Promise<string> {
    return Buffer.from((await this.client.getBytes(key))!).toString();
  }
}
