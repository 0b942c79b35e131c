/**
 * Prints a CycloneDX bill of materials: the runtime and the packages that the binary bundles, and the Debian packages in the
 * given directories. A scanner cannot find them in the binary, and the lock file also lists the tools of the tests.
 *
 *     bun sbom.ts [DIRECTORY...]
 */
import { readdirSync } from "node:fs";
import { $ } from "bun";
import { license, name, version } from "../../package.json";
import { bundledPackages, programEntrypoints } from "../package/notices.ts";

const components: object[] = [
  { name: "bun", version: Bun.version, license: "MIT" },
  ...(await bundledPackages(programEntrypoints)),
].map(({ name, version, license }) => ({
  type: "library",
  name,
  version,
  purl: `pkg:npm/${name.replace("@", "%40")}@${version}`,
  licenses: [{ expression: license }],
}));

const debs = process.argv.slice(2).flatMap((directory) => readdirSync(directory).map((file) => `${directory}/${file}`));
const fields = debs.sort().map((deb) => $`dpkg-deb --show --showformat ${"${Package} ${Version} ${Architecture}"} ${deb}`.text());
for (const line of new Set(await Promise.all(fields))) {
  const [name, version, architecture] = line.split(" ");
  const purl = `pkg:deb/debian/${name}@${encodeURIComponent(version!)}?arch=${architecture}`;
  components.push({ type: "library", name, version, purl });
}

const metadata = { component: { type: "application", name, version, licenses: [{ expression: license }] } };
// GitHub's attestations need a serial number. It is derived from the content, so that the file is reproducible.
const serialNumber = `urn:uuid:${Bun.randomUUIDv5(JSON.stringify([metadata, components]), "url")}`;
console.log(JSON.stringify({ bomFormat: "CycloneDX", specVersion: "1.5", serialNumber, version: 1, metadata, components }, null, 2));
