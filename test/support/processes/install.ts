/**
 * Installs the programs of others that a test file needs. They go into the user's cache directory, which all checkouts
 * share and which may be deleted at any time. A program that cannot be installed fails its tests: they are never skipped.
 */
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  rmSync,
  symlinkSync,
} from "node:fs";
import { homedir } from "node:os";
import { dirname, join } from "node:path";

// Root's tests run some programs as other users, who cannot enter root's home directory.
const defaultCache = process.getuid() === 0 ? "/var/cache" : join(homedir(), ".cache");
const installations = join(process.env["XDG_CACHE_HOME"] || defaultCache, "kvraft-tests");

/**
 * Returns the directory `name`, which `fill` fills once, however many processes ask for it at the same time. A name must
 * change when its content shall change.
 */
export async function installOnce(
  name: string,
  fill: (directory: string) => Promise<void>,
  parent = installations,
): Promise<string> {
  mkdirSync(parent, { recursive: true });
  // Some programs remember their path, which must outlive a symbolic link to this directory.
  const directory = join(realpathSync(parent), name);
  const mark = `${directory}.installed`;
  if (existsSync(mark)) return directory;
  const lock = openSync(`${directory}.lock`, "a");
  try {
    // The lock belongs to the open file, which flock(1) inherits. So the kernel releases it when this process is killed.
    if ((await Bun.spawn(["flock", "0"], { stdin: lock }).exited) !== 0)
      throw new Error(`Cannot install ${name}: flock has failed on ${directory}.lock`);
    if (existsSync(mark)) return directory;
    rmSync(directory, { recursive: true, force: true });
    mkdirSync(directory);
    await fill(directory);
    await Bun.write(mark, "");
    return directory;
  } finally {
    closeSync(lock);
  }
}

/** Runs one step of an installation. Throws with its output if it fails. */
export async function runInstaller(...command: string[]): Promise<void> {
  const child = Bun.spawn(command, { stdin: "ignore", stdout: "pipe", stderr: "pipe" });
  const [stdout, stderr, status] = await Promise.all([
    child.stdout.text(),
    child.stderr.text(),
    child.exited,
  ]);
  if (status !== 0)
    throw new Error(`Cannot install: ${command.join(" ")} ended with ${status}\n${stdout}${stderr}`);
}

/**
 * Unpacks Debian packages, and those of their dependencies that the machine lacks. No script of a package runs, so no
 * service starts. The files are below `root`, such as `${root}/usr/sbin/nginx`, and the programs need `environment`.
 */
export async function installDebianPackages(...packages: string[]) {
  if (Bun.which("apt-get") === null)
    throw new Error(
      `Cannot install ${packages.join(", ")}: there is no apt-get; use Debian, or a container of it`,
    );
  const root = await installOnce(`debian-${packages.join("_")}`, async (directory) => {
    const [lists, archives] = [join(directory, "apt/lists"), join(directory, "apt/archives")];
    for (const each of [lists, archives]) mkdirSync(join(each, "partial"), { recursive: true });
    const settings = [`Dir::State::lists=${lists}`, `Dir::Cache=${directory}/apt`, "Debug::NoLocking=1"];
    const apt = ["apt-get", "-qq", ...settings.flatMap((setting) => ["-o", setting])];
    await runInstaller(...apt, "update");
    await runInstaller(
      ...apt,
      "install",
      "--download-only",
      "--reinstall",
      "--no-install-recommends",
      ...packages,
    );
    for (const name of readdirSync(archives).filter((name) => name.endsWith(".deb")))
      await runInstaller("dpkg-deb", "--extract", join(archives, name), directory);
    rmSync(join(directory, "apt"), { recursive: true });
  });
  // Some libraries are in directories of their own, which their users name by absolute paths.
  const libraries = new Bun.Glob("**/lib*.so*").scanSync({ cwd: root, absolute: true });
  const environment = {
    PATH: `${root}/usr/sbin:${root}/usr/bin:${process.env["PATH"]}`,
    LD_LIBRARY_PATH: [...new Set(Array.from(libraries, (path) => dirname(path)))].join(":"),
  };
  return { root, environment };
}

/**
 * Installs packages of PyPI, such as `etcd3==0.12.0`, into a virtual environment of their own. Returns its directory of
 * programs, in which `python` can import them.
 */
export async function installPythonPackages(...requirements: string[]): Promise<string> {
  if (Bun.which("python3") === null)
    throw new Error(
      `Cannot install ${requirements.join(", ")}: there is no python3; install it with its module venv`,
    );
  const root = await installOnce(
    `python-${Bun.hash(requirements.join(" ")).toString(36)}`,
    async (directory) => {
      await runInstaller("python3", "-m", "venv", directory);
      await runInstaller(join(directory, "bin/pip"), "install", "--quiet", "--no-compile", ...requirements);
    },
  );
  return join(root, "bin");
}

/** Returns an environment that has `java` on its PATH: that of the machine, or else Debian's. */
export async function installJava(): Promise<Record<string, string | undefined>> {
  if (Bun.which("java") !== null) return { PATH: process.env["PATH"] };
  const { root, environment } = await installDebianPackages("default-jre-headless", ...javaParts());
  const home = join(root, "usr/lib/jvm/default-java/");
  // Its settings are links to /etc.
  for (const entry of readdirSync(home, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    const target = entry.isSymbolicLink() ? readlinkSync(path) : "";
    if (!target.startsWith("/etc/")) continue;
    rmSync(path);
    symlinkSync(join(root, target), path);
  }
  return { ...environment, PATH: `${home}bin:${environment.PATH}` };
}

/** The packages for which `default-jre-headless` stands. A machine may have them without having `java` on its PATH. */
function javaParts(): string[] {
  const { stdout } = Bun.spawnSync(["apt-cache", "depends", "default-jre-headless"]);
  return stdout.toString().match(/openjdk-\d+-jre-headless/g) ?? [];
}
