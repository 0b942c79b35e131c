import type { ParsedCertificate } from "../../env/crypto/parsed-certificate.ts";
import { printableQuote } from "../../rpc/printable.ts";
import type { Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { jsonLine } from "../output/output.ts";
import { readCertificates } from "./cert-directory.ts";

export const certShowCommand: Command = {
  name: "cert show",
  foreignNames: ["cert inspect"],
  summary: "Print the names and dates of a certificate",
  usage: "<file>",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: [],
  details:
    "Ends with 1 if a certificate in the file has expired or is not valid yet. Checks no signature and no revocation.",
  examples: ["kvraft cert show certs/ca.crt"],
  async run(context, { positionals, settings }) {
    const all = (await readCertificates(context, positionals[0]!)).map(factsOf);
    context.stdout.write(
      settings.format === "json" ? all.map((facts) => jsonLine(facts)).join("") : all.map(textOf).join("\n"),
    );
    return all.every(({ state }) => state === "valid") ? exitStatus.done : exitStatus.negative;
  },
};

function factsOf({ x509, name = "", hosts, notBeforeMs, notAfterMs, isForServers }: ParsedCertificate) {
  const nowMs = Date.now();
  return {
    name,
    kind: x509.ca ? "CA" : isForServers ? "server" : "client",
    hosts,
    issuer: (x509.issuer ?? "").replaceAll("\n", ", "),
    from: new Date(notBeforeMs).toJSON(),
    until: new Date(notAfterMs).toJSON(),
    state: nowMs > notAfterMs ? "expired" : nowMs >= notBeforeMs ? "valid" : "not valid yet",
    serial: x509.serialNumber.toLowerCase(),
    sha256: x509.fingerprint256.replaceAll(":", "").toLowerCase(),
  };
}

function textOf(facts: ReturnType<typeof factsOf>): string {
  return Object.entries({ ...facts, hosts: facts.hosts.join(", ") })
    .filter(([, value]) => value)
    .map(([label, value]) => `${label.padEnd(8)}${printableQuote(value)}\n`)
    .join("");
}
