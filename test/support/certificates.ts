/** Real certificates for tests, as files in a directory. */
import { mkdirSync, writeFileSync } from "node:fs";
import { issue, type KeyPair, makeAuthority, revoke, type Validity } from "../../src/env/crypto/authority.ts";

/** The paths of a certificate, its key and its CA. It fits the option `tls` of a client and `peerTls` of a server. */
export interface CertificateFiles {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** Returns the time between two days, counted from now. */
export function days(from: number, to: number): Validity {
  const at = (day: number) => new Date(Date.now() + day * 86_400_000);
  return { notBefore: at(from), notAfter: at(to) };
}

export class TestCa {
  readonly ca: string;
  /** The revocation list. It is empty at first. */
  readonly crl: string;
  readonly #directory: string;
  readonly #pair: KeyPair;
  readonly #revoked: string[] = [];
  #count = 0;
  #chain = "";

  static async make(directory: string): Promise<TestCa> {
    mkdirSync(directory, { recursive: true });
    const made = new TestCa(directory, await makeAuthority("test", days(-100, 1000)));
    await made.revoke();
    return made;
  }

  /** Returns a root that may have other CAs below it. */
  static async makeRoot(directory: string): Promise<TestCa> {
    mkdirSync(directory, { recursive: true });
    const [cert, key] = [`${directory}/ca.crt`, `${directory}/ca.key`];
    const kind = `-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1000 -subj /CN=${crypto.randomUUID()}`;
    await Bun.$`openssl req -x509 ${kind.split(" ")} -keyout ${key} -out ${cert}`.quiet();
    const made = new TestCa(directory, {
      cert: await Bun.file(cert).text(),
      key: await Bun.file(key).text(),
    });
    await made.revoke();
    return made;
  }

  private constructor(directory: string, pair: KeyPair) {
    this.#directory = directory;
    this.#pair = pair;
    this.ca = `${directory}/ca.crt`;
    this.crl = `${directory}/ca.crl`;
    writeFileSync(this.ca, pair.cert);
  }

  /** Returns a CA that this one has signed. The files of its certificates end with its own. */
  async below(name: string, more = "-days 900"): Promise<TestCa> {
    const { cert, key } = await this.byOpenssl(name, more, "critical,CA:TRUE");
    mkdirSync(`${this.#directory}/${name}`);
    const pair = { cert: await Bun.file(cert).text(), key: await Bun.file(key).text() };
    const made = new TestCa(`${this.#directory}/${name}`, pair);
    made.#chain = pair.cert + this.#chain;
    writeFileSync(`${made.#directory}/ca.key`, pair.key);
    await made.revoke();
    return made;
  }

  server(hosts: readonly string[] = ["127.0.0.1"], validity?: Validity): Promise<CertificateFiles> {
    return this.#issue(hosts[0]!, hosts, validity);
  }

  client(name: string, validity?: Validity): Promise<CertificateFiles> {
    return this.#issue(name, [], validity);
  }

  /** Returns a certificate that has signed itself. */
  async selfSigned(): Promise<CertificateFiles> {
    const [cert, key] = [`${this.#directory}/self.crt`, `${this.#directory}/self.key`];
    const kind =
      "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=self -addext subjectAltName=IP:127.0.0.1";
    await Bun.$`openssl req -x509 ${kind.split(" ")} -keyout ${key} -out ${cert}`.quiet();
    return { ca: this.ca, cert, key };
  }

  /** Returns a certificate that openssl has made with this CA and the given further arguments. */
  async byOpenssl(name: string, more: string, constraints = "CA:FALSE"): Promise<CertificateFiles> {
    const path = `${this.#directory}/${++this.#count}`;
    const [cert, key, caKey] = [`${path}.crt`, `${path}.key`, `${path}.ca-key`];
    writeFileSync(caKey, this.#pair.key);
    const kind = `-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${name} -addext basicConstraints=${constraints} ${more}`;
    await Bun.$`openssl req -x509 ${kind.split(" ")} -CA ${this.ca} -CAkey ${caKey} -keyout ${key} -out ${cert}`.quiet();
    return { ca: this.ca, cert, key };
  }

  /** Adds certificates to the file `crl`. */
  async revoke(...files: readonly Pick<CertificateFiles, "cert">[]): Promise<void> {
    for (const { cert } of files) this.#revoked.push(await Bun.file(cert).text());
    writeFileSync(this.crl, await revoke(this.#pair, this.#revoked));
  }

  /** Lets openssl write the file `crl` anew, with these dates. */
  async revokeDuring({ notBefore, notAfter }: Validity, ...files: readonly Pick<CertificateFiles, "cert">[]) {
    const path = `${this.#directory}/${++this.#count}`;
    writeFileSync(`${path}.ca-key`, this.#pair.key);
    writeFileSync(`${path}.index`, "");
    writeFileSync(`${path}.conf`, `[ca]\ndefault_ca=own\n[own]\ndatabase=${path}.index\ndefault_md=sha256\n`);
    const ca = ["ca", "-config", `${path}.conf`, "-cert", this.ca, "-keyfile", `${path}.ca-key`];
    for (const { cert } of files) await Bun.$`openssl ${ca} -revoke ${cert}`.quiet();
    const [from, to] = [notBefore, notAfter].map((date) => date.toISOString().replace(/[-:T]|\.\d+/g, ""));
    await Bun.$`openssl ${ca} -gencrl -crl_lastupdate ${from} -crl_nextupdate ${to} -out ${this.crl}`.quiet();
  }

  async #issue(name: string, hosts: readonly string[], validity = days(-50, 500)): Promise<CertificateFiles> {
    const { cert, key } = await issue(this.#pair, name, hosts, validity);
    const path = `${this.#directory}/${++this.#count}`;
    writeFileSync(`${path}.crt`, cert + this.#chain);
    writeFileSync(`${path}.key`, key);
    return { ca: this.ca, cert: `${path}.crt`, key: `${path}.key` };
  }
}
