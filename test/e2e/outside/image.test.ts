import { afterAll, beforeAll, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { $ } from "bun";
import { version } from "../../../package.json";
import { binary, kvraft } from "../../support/processes/binary.ts";
import { installDebianPackages } from "../../support/processes/install.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { secret, strangerOn, whatStrangerGets } from "../security/secure-machines.ts";
import { buildArtifacts, manualBlocks, renderChart } from "./artifacts.ts";
import { type PodmanMachine, startMachines } from "./podman.ts";
import { background, outputOf } from "./programs.ts";
import { startSeaweedFs } from "./seaweedfs.ts";

// Goal: the image has all that a server needs, and nothing else. Method: Podman runs it on three machines, first as the manual
// says, and then as the pods of the chart. A fourth machine has the S3 server.

afterAll(cleanUp);

const image = `localhost/kvraft:${version}`;
const archiveName = `kvraft-${version}-image.tar`;
const podHosts = [0, 1, 2].map((at) => `kvraft-${at}.members.kvraft.svc`);
let built: string;
let machines: PodmanMachine[];
let s3;
let stranger;
let s3Variables: Record<string, string>;

const onAll = (script: (at: number) => string) =>
  Promise.all(machines.map((machine, at) => machine.shell(script(at))));
const variableFlags = (variables) => Object.entries(variables).map(([name, value]) => `-e ${name}=${value}`);
const command = (at: number, words: string) =>
  machines[at].shell(`podman exec kvraft kvraft ${words} --timeout 2m`);

const expectClosed = async () =>
  expect(await whatStrangerGets(stranger, { host: machines[0].address })).toEqual([]);

/** Repeats a script until it succeeds. A failure shows the logs of the containers. */
async function eventually(at: number, script: string): Promise<void> {
  let failure = "";
  const succeeds = () =>
    machines[at].shell(`${script} || { podman logs --tail 20 kvraft; sleep 0.5; exit 1; }`).then(
      () => true,
      (error) => {
        failure = error.message;
        return false;
      },
    );
  await until(script, succeeds, 240_000, () => failure);
}

beforeAll(async () => {
  built = await buildArtifacts("image");
  const all = await startMachines([...podHosts.map((host, at) => [`db${at + 1}`, host]), ["s3.test"]]);
  machines = all.slice(0, 3);
  stranger = strangerOn(all[3].entrance);
  s3 = await startSeaweedFs();
  const relay = `const net = require("net");
    net.createServer((near) => require("stream").pipeline(near, net.connect("${s3.socket}"), near, () => {})).listen(8333)`;
  background([...all[3].entrance, process.execPath, "-e", relay]);
  s3Variables = { ...s3.environment, AWS_ENDPOINT_URL: "http://s3.test:8333" };
}, 900_000);

test("the manual's one line serves etcd's API and a console that writes, and a run without it names that line", async () => {
  const [machine, other] = machines;
  // The machines have no plugins for Podman's own networks.
  const line = manualBlocks("Container")[0].replace(/( -p \S+)+/, " -d --name kvraft --network host");
  await machine.shell(`ln -s ${built}/${archiveName} .\n${line}\nrm ${archiveName}`);
  await eventually(0, "podman logs kvraft 2>&1 | grep '^Leader'");
  expect(await machine.shell("podman logs kvraft 2>&1")).toContain("There is no authentication");
  await other.shell(`curl -fsS --noproxy '*' -X PUT -d 1 http://${machine.address}:8001/v1/kv/a`);
  const range = `curl -fsS --noproxy '*' -d '{"key": "YQ=="}' http://${machine.address}:2379/v3/kv/range`;
  expect(JSON.parse(await other.shell(range)).count).toBe("1");
  await machine.shell("podman stop --time 120 kvraft; podman rm --force --ignore kvraft");
  const bare = await machine.shell(`podman run --rm --network none ${image} 2>&1 || echo "status $?"`);
  expect(bare).toMatch(/IMAGE dev --etcd --listen 0\.0\.0\.0\n.*status 2$/s);
  const labels = JSON.parse(await machine.shell(`podman inspect --format '{{json .Labels}}' ${image}`));
  expect(labels["org.opencontainers.image.revision"]).toMatch(/^[0-9a-f]{40}$/);
  expect(labels["org.opencontainers.image.licenses"]).toContain("LGPL-2.1");
});

test("the manual's one command starts a secure server, whose URLs outlive the container", async () => {
  const [, line, admit] = manualBlocks("Container");
  const start = line.replace("-p 5001:5001", "--network host");
  await machines[0].shell(start);
  await command(0, `put secret ${secret}`);
  const url = await machines[0].shell(admit);
  await expectClosed();
  await machines[0].shell(`podman rm --force --time 0 kvraft\n${start}`);
  const put = `podman run --rm --network host -e KVRAFT_URL='${url}' ${image} put shop/tea 3 --timeout 2m`;
  expect(await machines[1].shell(`podman load -q -i ${built}/${archiveName}\n${put}`)).toEndWith("\nOK");
  await machines[0].shell("podman rm --force --time 0 kvraft; podman volume rm kvraft");
});

test("the manual's three containers form a cluster, back up to S3, and replace one that has lost its volume", async () => {
  const [start, form] = manualBlocks("Container").slice(3);
  const keys = temporaryDirectory();
  await kvraft(["cert", "key"], { cwd: keys });
  const backups = variableFlags({
    ...s3Variables,
    KVRAFT_BACKUP_TO: "s3://backups/plain",
    KVRAFT_BACKUP_CONTINUOUS: "1s",
  });
  const startOf = (at) => start.replace("-e KVRAFT_ME=0", `-e KVRAFT_ME=${at} ${backups.join(" ")}`);
  await onAll((at) => `cp -r ${keys}/certs .; ln -s ${built}/${archiveName} .\n${startOf(at)}`);
  for (const at of [0, 1, 2]) await eventually(at, "podman logs kvraft 2>&1 | grep 'listens on.*memory 2'");
  expect(await machines[0].shell(form)).toContain("is formed");
  await command(0, "put kept 1");
  await machines[1].shell(`curl -kfsS --noproxy '*' https://${machines[0].address}:8001/livez`);
  await expectClosed();
  const members = async () => JSON.parse(await command(0, "member list -o json")).members;
  const before = (await members()).map(({ nodeId }) => nodeId);

  await machines[2].shell(`podman rm --force --time 0 kvraft; podman volume rm kvraft
    ${startOf(2).slice(startOf(2).indexOf("podman run"))}`);
  const isReplaced = async () => {
    const voters = (await members()).filter(({ role }) => role === "voter");
    return voters.length === 3 && voters.filter(({ nodeId }) => !before.includes(nodeId)).length === 1;
  };
  await until("the member is replaced", isReplaced, 240_000);
  expect(await command(2, "get kept --stale -e db3:5001")).toBe("1");
  await eventually(
    2,
    "podman exec kvraft kvraft snapshot inspect s3://backups/plain --to latest | grep ' 1 key'",
  );
  // The server is process 1, which ignores each signal for which it has no handler.
  const stop =
    "podman stop --time 120 kvraft > /dev/null; podman inspect --format '{{.State.ExitCode}}' kvraft";
  expect(await onAll(() => stop)).toEqual(["0", "0", "0"]);
});

test("the image has no shell and no other program, runs as a user, and trusts only the public CAs", async () => {
  const files = await machines[0].shell("podman export kvraft | tee files.tar | tar -tv");
  const programs = files
    .split("\n")
    .filter((line) => /^-..x/.test(line) && !/ lib\/| etc\/| run\//.test(line));
  expect(programs.map((line) => line.split(" ").at(-1))).toEqual(["usr/local/bin/kvraft"]);
  expect(files).toMatch(/^drwxrwxrwt .* tmp\/$/m);
  expect(await machines[0].shell(`podman inspect --format '{{.Config.User}}' ${image}`)).toBe("10001:10001");
  expect(
    await machines[0].shell(`podman run --rm --network none --entrypoint etcd ${image} --version`),
  ).toStartWith("etcd Version: 3.");
  const trusted = await machines[0].shell("tar -xOf files.tar etc/ssl/certs/ca-certificates.crt");
  const subjects = trusted.split(/(?=-----BEGIN)/).map((pem) => new X509Certificate(pem).subject);
  expect(subjects.length).toBeGreaterThan(100);
  expect(subjects.join()).toContain("ISRG Root X1");
});

test("the Containerfile builds an image with a shell", async () => {
  // The base is made of this machine's Debian, because no registry can be reached.
  const output = await machines[0].shell(`mkdir context; cp ${binary} context/kvraft
    files="/bin/sh /usr/bin/ln /usr/bin/install /usr/bin/id"
    tar -ch $files $(ldd $files ${binary} | grep -o '/lib[^ ]*' | sort -u) | podman import - localhost/base > /dev/null
    podman build --quiet --network host --pull-never --build-arg BASE=localhost/base -t localhost/with-shell \\
      -f ${resolve("ops/container/Containerfile")} context > /dev/null
    podman run --rm --network none --entrypoint sh localhost/with-shell -c 'id -u; etcd --version; : > file'`);
  expect(output).toStartWith("10001\netcd Version: 3.");
});

/** Starts the chart's pod on each machine, with an empty volume, as a kubelet would. Returns the server's container. */
async function startPods(values, secrets: Record<string, string>) {
  const objects = await renderChart({ image: { repository: "localhost/kvraft" }, ...values });
  const { spec } = objects.StatefulSet.spec.template;
  const config = temporaryDirectory();
  for (const [name, text] of Object.entries(objects.ConfigMap.data)) writeFileSync(`${config}/${name}`, text);
  await $`chmod -R a+rX ${config} ${Object.values(secrets)}`;
  const sourceOf = ({ name, mountPath }) => {
    const { secret, configMap, emptyDir } = spec.volumes.find((volume) => volume.name === name) ?? {};
    if (emptyDir) return `--tmpfs ${mountPath}`;
    return `-v ${secret ? secrets[secret.secretName] : configMap ? config : "kvraft"}:${mountPath}`;
  };
  const runOf = ({ image, args, env, envFrom, volumeMounts }, flags) =>
    [
      `podman run ${flags} --network host --read-only --read-only-tmpfs=false --cap-drop ALL`,
      ...variableFlags({
        ...(envFrom && s3Variables),
        ...Object.fromEntries(env.map(({ name, value }) => [name, value])),
      }),
      ...[...volumeMounts.map(sourceOf), image, ...args],
    ].join(" ");
  await onAll(() => "podman rm --force --time 0 kvraft; podman volume rm kvraft");
  await onAll((at) =>
    [
      ...(spec.initContainers ?? []).map((each) => runOf(each, `--rm --hostname kvraft-${at}`)),
      runOf(spec.containers[0], `-d --name kvraft --hostname kvraft-${at}`),
    ].join("\n"),
  );
  return spec.containers[0];
}

test("the chart's pods pass their probes under mutual TLS, and restore their encrypted backups", async () => {
  const [tls, key] = [temporaryDirectory(), temporaryDirectory()];
  const names = [0, 1, 2].map((at) => `kvraft-${at}`);
  await $`${binary} cert ca --dir . && ${binary} cert server --dir . ${names} ${podHosts}
    mv kvraft-0.crt tls.crt && mv kvraft-0.key tls.key
    ${binary} cert key --dir ${key} && ${binary} snapshot keygen ${key}/backup.key`
    .cwd(tls)
    .quiet();
  const values = {
    tls: { secret: "tls" },
    auth: { clientCertificates: "required" },
    backup: { to: "s3://backups/chart", continuous: "1s", credentialsSecret: "s3", keySecret: "key" },
  };
  const container = await startPods(values, { tls, key, kvraft: key });
  const curl = "curl --noproxy '*' --silent --fail";
  const passes = async (probe) => {
    const { port, path } = container[probe].httpGet;
    const { containerPort } = container.ports.find(({ name }) => name === port);
    for (const at of [0, 1, 2])
      await eventually(at, `${curl} 'http://${machines[at].address}:${containerPort}${path}'`);
  };
  await passes("startupProbe");
  await command(0, "form");
  await command(0, "put kept 2");
  await expectClosed();
  await passes("readinessProbe");
  await passes("livenessProbe");
  const withoutCertificate = `${binary} -e ${machines[0].address}:5001 --insecure-skip-verify get kept`;
  await expect(machines[0].shell(withoutCertificate)).rejects.toThrow("requires a certificate");
  const inspect = "podman exec kvraft kvraft snapshot inspect s3://backups/chart --to latest";
  await eventually(0, `${inspect} --backup-key /etc/kvraft-backup/backup.key | grep ' 1 key'`);
  await expect(machines[0].shell(inspect)).rejects.toThrow("it is encrypted");

  await startPods({ ...values, restore: { from: values.backup.to } }, { tls, key, kvraft: key });
  await passes("readinessProbe");
  expect(await command(1, "get kept")).toBe("2");
  expect(await command(1, "auth status")).toContain("logged in as cluster-key");
});

test("each platform has the libraries of its own architecture, the bytes are reproducible, and a registry takes them", async () => {
  // Small programs stand in for the binaries, because compiling for arm64 takes half a minute.
  const arm64 = `${temporaryDirectory()}/kvraft`;
  writeFileSync(arm64, "/lib/ld-linux-aarch64.so.1");
  const first = await buildArtifacts("image", ["/bin/true", arm64]);
  cpSync("/bin/true", `${arm64}-x64`);
  const second = await buildArtifacts("image", [`${arm64}-x64`, arm64], {
    TZ: "Asia/Tokyo",
    TMPDIR: temporaryDirectory(),
  });
  const sumsOf = (directory) => $`sha256sum ${readdirSync(directory).sort()}`.cwd(directory).text();
  expect(await sumsOf(second)).toBe(await sumsOf(first));
  await expect(buildArtifacts("image", ["/etc/passwd"])).rejects.toThrow("it is no Linux binary for glibc");

  const { root, environment } = await installDebianPackages("skopeo", "docker-registry");
  const [work, address] = [temporaryDirectory(), `127.0.0.1:${freePorts(1)[0]}`];
  writeFileSync(
    `${work}/registry.yml`,
    `{version: "0.1", storage: {inmemory: {}}, http: {addr: "${address}"}}`,
  );
  await using registry = background([`${root}/usr/bin/docker-registry`, "serve", `${work}/registry.yml`]);
  await until("the registry listens", () => registry.log().includes("listening on"), 60_000, registry.log);
  const shell = (script) =>
    outputOf(["bash", "-ec", `skopeo() { command skopeo --insecure-policy "$@"; }\n${script}`], {
      env: environment,
      cwd: first,
    });
  await shell(
    manualBlocks("Helm")[0].replace("REGISTRY", address).replace("--all", "--all --dest-tls-verify=false"),
  );
  for (const [architecture, processor] of Object.entries({ amd64: 62, arm64: 183 })) {
    const pulled = `${work}/${architecture}`;
    await shell(
      `skopeo --override-arch ${architecture} copy --src-tls-verify=false docker://${address}/kvraft:${version} dir:${pulled}`,
    );
    const { config, layers } = await Bun.file(`${pulled}/manifest.json`).json();
    const pathOf = ({ digest }) => `${pulled}/${digest.slice("sha256:".length)}`;
    expect(JSON.parse(readFileSync(pathOf(config), "utf8")).architecture).toBe(architecture);
    const elfHeader = await $`tar -xzOf ${pathOf(layers[0])} lib/libc.so.6`.bytes();
    expect(elfHeader[18]).toBe(processor);
  }
});

test("the bill of materials names the runtime, each bundled package, and the image's C library", async () => {
  const { components } = await Bun.file(`${built}/kvraft-${version}-image.cdx.json`).json();
  const notices = (await kvraft(["licenses"])).stdout;
  const bundled = Array.from(
    notices.matchAll(/^(\S+) (\d+\.\S+) \(/gm),
    ([, name, number]) => `${name.toLowerCase()} ${number}`,
  );
  const listed = (type) => components.filter(({ purl }) => purl.startsWith(`pkg:${type}/`));
  expect(bundled).toContain(`bun ${Bun.version}`);
  expect(
    listed("npm")
      .map((each) => `${each.name} ${each.version}`)
      .sort(),
  ).toEqual(bundled.sort());
  expect(listed("deb").map(({ name }) => name)).toEqual(["base-files", "ca-certificates", "libc6"]);
});
