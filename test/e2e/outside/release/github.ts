/**
 * A mock of one repository on GitHub, after the manual of its REST API. The real gh talks to it through a Unix socket. The
 * files of published releases are served with TLS on loopback.
 */
import { writeFileSync } from "node:fs";
import { TestCa } from "../../../support/certificates.ts";
import { atEnd, temporaryDirectory } from "../../../support/processes/processes.ts";
import { condaPrograms } from "../programs.ts";

const repository = "Owner/kvraft";
const api = `http://api.github.localhost/repos/${repository}`;
const refusal = (status: number, message: string) => Response.json({ message }, { status });
const found = (object) => (object ? Response.json(object) : refusal(404, "Not Found"));

function pageOf(url: URL, all, wrap = (items) => items) {
  const page = Number(url.searchParams.get("page") ?? 1);
  const size = Math.min(100, Number(url.searchParams.get("per_page") ?? 30));
  url.searchParams.set("page", `${page + 1}`);
  const headers = page * size < all.length ? { link: `<${url}>; rel="next"` } : {};
  return Response.json(wrap(all.slice((page - 1) * size, page * size)), { headers });
}

export class GitHub {
  /** The commit of each tag. */
  readonly tags = {};
  /** Newest first. As on GitHub, one tag can have several drafts. */
  readonly releases = [];
  readonly jobs = [];
  isPrivate = false;
  /** Sees each request of gh first, as in `POST /releases`. A status that it returns is the answer. */
  intercept = (_request: string): number | undefined => undefined;
  /** The variables with which gh and curl reach only this mock. */
  env;
  readonly #contents = new Map();
  #lastId = 0;

  static async start(): Promise<GitHub> {
    const [github, directory] = [new GitHub(), temporaryDirectory()];
    const { ca, cert, key } = await (await TestCa.make(directory)).server();
    const unix = `${directory}/socket`;
    const apiServer = Bun.serve({ unix, fetch: (request) => github.#answer(request) });
    const site = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      tls: { cert: Bun.file(cert), key: Bun.file(key) },
      fetch: (request) => github.#download(new URL(request.url).pathname),
    });
    atEnd(() => Promise.all([apiServer.stop(true), site.stop(true)]));
    writeFileSync(`${directory}/config.yml`, `version: "1"\nhttp_unix_socket: ${unix}\n`);
    github.env = {
      PATH: `${await condaPrograms("gh")}:${process.env.PATH}`,
      GH_CONFIG_DIR: directory,
      XDG_STATE_HOME: directory,
      GH_HOST: "github.localhost",
      GH_NO_UPDATE_NOTIFIER: "1",
      DO_NOT_TRACK: "1",
      CURL_CA_BUNDLE: ca,
      GITHUB_SERVER_URL: site.url.origin,
      GITHUB_REPOSITORY: repository,
    };
    return github;
  }

  #download(path: string): Response {
    if (path.startsWith("/storage/")) return new Response(this.#contents.get(Number(path.split("/")[2])));
    for (const { tag_name, assets } of this.releases.filter(({ draft }) => !draft && !this.isPrivate))
      for (const { id, name } of assets)
        if (path === `/${repository}/releases/download/${tag_name}/${name}`)
          return Response.redirect(`/storage/${id}`, 302);
    return refusal(404, "Not Found");
  }

  async #answer(request: Request): Promise<Response> {
    const [url, bytes] = [new URL(request.url), Buffer.from(await request.arrayBuffer())];
    const line = `${request.method} ${url.pathname.replace(`/repos/${repository}`, "")}`;
    const status = this.intercept(line);
    if (status !== undefined) return refusal(status, "Injected fault");
    const json = () => JSON.parse(`${bytes}`);
    const release = (id) => this.releases.find((each) => each.id === Number(id));
    const routes = {
      "POST /graphql": () => this.#query(json().variables.tagName),
      "GET /commits/tags/(.+)": (tag) => found(this.tags[tag] && { sha: this.tags[tag] }),
      "GET /actions/runs/(\\d+)/jobs": (id) => this.#listJobs(url, Number(id)),
      "GET /releases": () => pageOf(url, this.releases),
      "POST /releases": () => this.#create(json()),
      "GET /releases/tags/(.+)": (tag) => found(this.releases.find((r) => r.tag_name === tag && !r.draft)),
      "GET /releases/(\\d+)": (id) => found(release(id)),
      "PATCH /releases/(\\d+)": (id) => found(Object.assign(release(id), json())),
      "POST /releases/(\\d+)/assets": (id) => this.#attach(release(id), url.searchParams.get("name"), bytes),
      "GET /releases/assets/(\\d+)": (id) => new Response(this.#contents.get(Number(id))),
      "DELETE /releases/assets/(\\d+)": (id) => {
        for (const each of this.releases)
          each.assets = each.assets.filter((asset) => asset.id !== Number(id));
        return new Response(null, { status: 204 });
      },
    };
    for (const [route, answer] of Object.entries(routes)) {
      const match = new RegExp(`^${route}$`).exec(line);
      if (match) return answer(match[1]);
    }
    return refusal(400, `The mock lacks ${line}`);
  }

  /** gh asks GraphQL whether a tag exists, and which release a tag has. */
  #query(name: string): Response {
    const release = this.releases.find(({ tag_name }) => tag_name === name);
    const repository = name.startsWith("refs/tags/")
      ? { ref: this.tags[name.slice("refs/tags/".length)] ? { id: name } : null }
      : { release: release ? { databaseId: release.id, isDraft: release.draft } : null };
    return Response.json({ data: { repository } });
  }

  #listJobs(url: URL, runId: number): Response {
    const all = this.jobs.filter(({ run_id }) => run_id === runId);
    const last = Math.max(...all.map(({ run_attempt }) => run_attempt));
    const listed = all.filter((job) => url.searchParams.get("filter") === "all" || job.run_attempt === last);
    return pageOf(url, listed, (jobs) => ({ total_count: listed.length, jobs }));
  }

  #create(fields): Response {
    const id = ++this.#lastId;
    const url = `${api}/releases/${id}`;
    this.releases.unshift({ id, url, upload_url: `${url}/assets{?name,label}`, assets: [], ...fields });
    return Response.json(this.releases[0], { status: 201 });
  }

  #attach(release, name: string, bytes: Buffer): Response {
    if (release.assets.some((asset) => asset.name === name)) return refusal(422, "Validation Failed");
    const id = ++this.#lastId;
    this.#contents.set(id, bytes);
    release.assets.push({ id, name, size: bytes.length, url: `${api}/releases/assets/${id}` });
    return Response.json(release.assets.at(-1), { status: 201 });
  }
}
