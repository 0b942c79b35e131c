/** Machines with the names and resolvers of stock distributions, as namespaces on one LAN. They need no root. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { atEnd, temporaryDirectory } from "../../support/processes/processes.ts";

/** In `hosts`, HOSTNAME and ADDRESS stand for those of the machine. `services` is the line `hosts:` of nsswitch.conf. */
export interface Profile {
  readonly hosts: string;
  readonly services: string;
  readonly hasIpv6?: boolean;
}

const debian = { hosts: readFileSync(join(import.meta.dir, "debian.hosts"), "utf8"), services: "files dns" };

export const profiles = {
  Debian: debian,
  /** `myhostname` needs its library in LD_LIBRARY_PATH. */
  Fedora: {
    hosts:
      "127.0.0.1 localhost localhost.localdomain localhost4 localhost4.localdomain4\n" +
      "::1 localhost localhost.localdomain localhost6 localhost6.localdomain6\n",
    services: "files myhostname resolve [!UNAVAIL=return] dns",
  },
  Docker: {
    hosts: "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\nADDRESS\tHOSTNAME\n",
    services: "files dns",
  },
  "an empty hosts file": { hosts: "", services: "files dns" },
  "no IPv6": { ...debian, hasIpv6: false },
} satisfies Record<string, Profile>;

const ownLan = ["unshare", "--map-root-user", "--net"];

export const canMakeMachines =
  Bun.which("unshare") !== null &&
  Bun.spawnSync([...ownLan, "--mount", "--uts", "ip", "link", "add", "lan", "type", "bridge"]).success;

/** Starts a process that holds namespaces until this process ends, and returns its id once `script` has run in them. */
async function hold(launcher: readonly string[], script: string): Promise<number> {
  const child = Bun.spawn([...launcher, "sh", "-ec", `${script}\necho done; exec cat`], {
    stdin: "pipe",
    stderr: "inherit",
  });
  atEnd(() => child.kill());
  if ((await child.stdout.getReader().read()).done) throw new Error(`Cannot set up a namespace: ${script}`);
  return child.pid;
}

const enter = (pid: number, ...kinds: string[]) =>
  ["nsenter", `--target=${pid}`, "--preserve-credentials", "--user", "--net", ...kinds] as const;

function run(launcher: readonly string[], script: string): void {
  const { success, stderr } = Bun.spawnSync([...launcher, "sh", "-ec", script]);
  if (!success) throw new Error(`${script}: ${stderr}`);
}

export class Machine {
  constructor(
    readonly name: string,
    readonly address: string,
    readonly directory: string,
    readonly pid: number,
    /** The words that run a command on the bridge `lan`, whose port `v1` leads to db1, and so on. */
    readonly lanLauncher: readonly string[],
  ) {}

  /** The words that run a command on this machine, in its directory. */
  get launcher(): string[] {
    return [...enter(this.pid, "--mount", "--uts"), "env", "-C", this.directory];
  }

  run(script: string): void {
    run(this.launcher, script);
  }
}

/**
 * Makes the machines db1, db2 and so on, at 10.9.0.1 and fd00:9::1 upwards. `moreHosts` returns further lines of a hosts file.
 * Their name server is at 10.9.0.1, and refuses unless a test starts one.
 */
export async function makeMachines(
  profile: Profile,
  count: number,
  moreHosts: (number: number) => string = () => "",
): Promise<Machine[]> {
  const lan = await hold(ownLan, "ip link add lan type bridge; ip link set lan up");
  const make = async (number: number) => {
    const [name, address] = [`db${number}`, `10.9.0.${number}`];
    const [directory, etc] = [temporaryDirectory(), temporaryDirectory()];
    const files = {
      hosts: profile.hosts.replaceAll("HOSTNAME", name).replaceAll("ADDRESS", address) + moreHosts(number),
      "nsswitch.conf": `passwd: files\ngroup: files\nhosts: ${profile.services}\n`,
      "resolv.conf": "nameserver 10.9.0.1\n",
    };
    for (const [file, text] of Object.entries(files)) writeFileSync(join(etc, file), text);
    // The detection of duplicates would make each address of IPv6 unusable for a second.
    const ipv6 = profile.hasIpv6 === false ? "1 > $each/disable_ipv6" : "0 > $each/accept_dad";
    const pid = await hold(
      [...enter(lan), "unshare", "--net", "--mount", "--uts"],
      `for file in ${Object.keys(files).join(" ")}; do mount --bind ${etc}/$file /etc/$file; done
      for each in /proc/sys/net/ipv6/conf/*; do echo ${ipv6}; done
      hostname ${name}; ip link set lo up`,
    );
    run(enter(lan), `ip link add v${number} up master lan type veth peer name eth0 netns ${pid}`);
    const machine = new Machine(name, address, directory, pid, enter(lan));
    machine.run(`ip link set eth0 up; ip address add ${address}/24 dev eth0`);
    if (profile.hasIpv6 !== false) machine.run(`ip address add fd00:9::${number}/64 dev eth0`);
    return machine;
  };
  return Promise.all(Array.from({ length: count }, (_, at) => make(at + 1)));
}

/** The lines by which each of `count` machines knows the others. */
export function otherMachines(count: number, prefix = "10.9.0."): (own: number) => string {
  const numbers = Array.from({ length: count }, (_, at) => at + 1);
  return (own) =>
    numbers.map((number) => (number === own ? "" : `${prefix}${number} db${number}\n`)).join("");
}
