/**
 * An emulated machine without a network device. Tests change kernel settings and cgroups only there. QEMU is unpacked and
 * not installed, because its packages can register themselves with the kernel.
 */
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { $ } from "bun";
import { goProgram } from "../e2e/outside/programs.ts";
import { binary } from "../support/processes/binary.ts";
import { installDebianPackages } from "../support/processes/install.ts";
import { temporaryDirectory, track } from "../support/processes/processes.ts";
import { installImage } from "./debian.ts";

export const installQemu = () => installDebianPackages("qemu-system-x86", "qemu-user", "libc6-arm64-cross");

/** In some virtual machines, /dev/kvm opens but lacks features of the processor, and a guest hangs while it boots. */
function canKvmRun(qemu: string[], processor: string, env): boolean {
  const probe = [...qemu, "-accel", "kvm", "-cpu", `${processor},enforce`, "-S", "-monitor", "stdio"];
  return Bun.spawnSync(probe, { env, stdin: Buffer.from("quit\n") }).success;
}

/** `/usr/bin/etcd` is kvraft. Only the disk `/dev/vdc` keeps its content from one boot to the next. */
export class Guest {
  readonly #directory = temporaryDirectory();
  #qemu;
  #answers;

  /** `files` appear in /opt, beside kvraft, etcdctl, writer and ops. The directory `data` becomes the content of /dev/vdc. */
  static async start({ files = [], data = undefined, ...machine } = {}) {
    const guest = new Guest();
    const all = [
      ...files,
      await goProgram("etcdctl"),
      await goProgram("writer"),
      `${import.meta.dir}/../../ops`,
    ];
    await $`mkdir opt && cp -rL ${all} opt && cp ${binary} opt/kvraft
      mke2fs -q -t ext4 -d opt programs 1G && rm -r opt && truncate -s 1G data`
      .cwd(guest.#directory)
      .quiet();
    if (data !== undefined) await $`mke2fs -q -t ext4 -d ${data} data 4G`.cwd(guest.#directory).quiet();
    await guest.boot(machine);
    return guest;
  }

  /** Nehalem is the oldest processor with SSE4.2. Under KVM, the instructions of newer processors would not fail. */
  async boot({
    processor = "Nehalem",
    kernelFlags = "",
    memory = "3G",
    mayUseKvm = true,
    emulatorFlags = [],
  } = {}) {
    const [{ root, environment }, image] = [await installQemu(), await installImage()];
    const disks = [`${image}/root,snapshot=on`, "programs,readonly=on", "data"];
    const env = { ...environment, QEMU_MODULE_DIR: `${root}/usr/lib/x86_64-linux-gnu/qemu` };
    const qemu = [
      ..."setpriv --pdeathsig KILL qemu-system-x86_64 -nodefaults -nic none -display none".split(" "),
      ...["-L", `${root}/usr/share/qemu`, "-L", `${root}/usr/share/seabios`],
    ];
    const command = [
      ...qemu,
      ...(mayUseKvm && canKvmRun(qemu, processor, env)
        ? ["-accel", "kvm"]
        : ["-accel", "tcg", ...emulatorFlags]),
      ...["-m", memory, "-cpu", processor, "-device", "virtio-rng-pci"],
      ...["-kernel", `${image}/kernel`, "-initrd", `${image}/initrd`, "-no-reboot", "-append"],
      `root=/dev/vda rw console=ttyS0 quiet fsck.mode=skip panic=-1 mitigations=off no_timer_check tsc=reliable ${kernelFlags}`,
      ...["-serial", "file:console", "-serial", "stdio", "-serial", "file:printed"],
      ...disks.flatMap((disk) => ["-drive", `file=${disk},format=raw,if=virtio,cache=unsafe`]),
    ];
    this.#qemu = track(Bun.spawn(command, { cwd: this.#directory, env, stdin: "pipe" }));
    this.#answers = createInterface(Readable.fromWeb(this.#qemu.stdout))[Symbol.asyncIterator]();
    await this.#answer("the boot");
  }

  /** Runs a script of bash as root, and returns its output. Rejects, with the journal, at the first command that fails. */
  run(script: string): Promise<string> {
    this.#qemu.stdin.write(`${Buffer.from(script).toBase64()}\n`);
    this.#qemu.stdin.flush();
    return this.#answer(script);
  }

  /** The whole lines that were written to /dev/ttyS2 since the boot. They outlive a power cut. */
  get printed(): string[] {
    return readFileSync(`${this.#directory}/printed`, "utf8").split("\n").slice(0, -1);
  }

  /** Loses the guest's page cache. It tears no sector, and loses no cache of a disk. */
  async cutPower() {
    this.#qemu.kill("SIGKILL");
    await this.#qemu.exited;
  }

  [Symbol.asyncDispose]() {
    return this.cutPower();
  }

  async #answer(what) {
    const { done, value } = await this.#answers.next();
    if (done)
      throw new Error(`The guest has ended during ${what}\n${readFileSync(`${this.#directory}/console`)}`);
    const [status, encoded = ""] = value.split(" ");
    const output = Buffer.from(encoded, "base64").toString().trim();
    if (status !== "0") throw new Error(`${what}\nended with ${status}\n${output}`);
    return output;
  }
}

/** A command that starts `etcd` as the unit `server`, and returns when it is ready. */
export const startServer = (dataDir: string, options = "") =>
  `systemd-run -q -G -u server -p Type=notify -p TimeoutSec=10min ${options} /usr/bin/etcd --data-dir ${dataDir}`;

/** Such a guest boots in less than half the time. */
export const withoutSystemd = { kernelFlags: "init=/usr/local/sbin/agent" };

/**
 * The clock of such a guest counts a nanosecond for each emulated instruction. By the real clock, the timers of Kubernetes alone
 * would take more time than an emulated processor has.
 */
export const withOwnClock = {
  emulatorFlags: ["-icount", "shift=0"],
  kernelFlags: "init_on_alloc=0 preempt=none",
};
