import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { bundle } from "../bundle.ts";

// Arguments, variables and file names that are not valid UTF-8. In a shell, `$(printf ...)` can make any bytes.

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 1 });
});
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

const onLinux = process.platform === "linux";
/** Other systems do not show the bytes of arguments, so kvraft refuses such keys and values there. */
const linuxTest = test.skipIf(!onLinux);

/** Runs a shell script in which `kvraft` is the program, with the cluster as its default. */
function shell(script: string, program: readonly string[] = [binary]) {
  const { stdout, stderr, exitCode } = Bun.spawnSync(
    ["sh", "-c", `kvraft() { ${program.map((part) => `'${part}'`).join(" ")} "$@"; }\n${script}`],
    { cwd: cluster.directory, env: cleanEnvironment({ KVRAFT_ENDPOINTS: cluster.endpoints }) },
  );
  return {
    stdout: new Uint8Array(stdout),
    text: stdout.toString(),
    stderr: stderr.toString(),
    code: exitCode,
  };
}

linuxTest(
  "keys and values keep their exact bytes when they are not UTF-8, so that no two keys become one",
  async () => {
    const script = await bundle(join(import.meta.dir, "../../../src/main.ts"));
    for (const program of [[binary], [process.execPath, script]]) {
      const run = shell(
        `kvraft put "$(printf 'k\\377')" one && kvraft put "$(printf 'k\\376')" two
       kvraft put "$(printf 'k\\357\\277\\275')" three && kvraft put value "$(printf '\\377\\300z')"
       kvraft put --value="$(printf '@\\200')" -- flag
       for key in 377 376 357\\\\277\\\\275; do kvraft get "$(printf "k\\\\$key")"; done
       kvraft get --hex 6bff; kvraft get -o json "$(printf 'k\\376')"
       kvraft get --raw value; kvraft get --raw flag`,
        program,
      );
      expect(run.stderr).toBe("");
      expect(Buffer.from(run.stdout).toString("latin1")).toContain(
        'OK\nOK\nOK\nOK\nOK\none\ntwo\nthree\n6f6e65\n{"keyBase64":"a/4=","value":"two",',
      );
      expect(Buffer.from(run.stdout).toString("latin1").endsWith("}\n\xff\xc0z@\x80")).toBe(true);
      const gone = shell(
        `kvraft delete "$(printf 'k\\377')" "$(printf 'k\\375')"; kvraft get "$(printf 'k\\376')"`,
        program,
      );
      expect(gone.text).toBe("1\ntwo\n");
    }
  },
);

linuxTest(
  "empty and long arguments, and arguments with line feeds, work beside ones that are not UTF-8",
  async () => {
    const run = shell(
      `kvraft put "" "$(printf 'a\\n\\377')"; kvraft get --raw ""; echo
     long=$(printf '%060000d' 7); kvraft put "$(printf '%s\\377' "$long")" long
     kvraft get "$(printf '%s\\377' "$long")"; kvraft get "$(printf '%s\\376' "$long")"`,
    );
    expect(Buffer.from(run.stdout).toString("latin1")).toBe("OK\na\n\xff\nOK\nlong\n");
    expect(run.stderr).toBe("key not found\n");
  },
);

test("names of files, flags and servers that are not UTF-8 are refused with status 2, in arguments and variables", async () => {
  const bad = "\"$(printf 'x\\377')\"";
  for (const [line, problem] of [
    [`kvraft put k "@$(printf 'f\\377')"`, "is not valid UTF-8 text"],
    [`kvraft -c ${bad} get k`, "is not valid UTF-8 text"],
    [`kvraft -e ${bad} get k`, "is not valid UTF-8 text"],
    [`kvraft server ${bad}`, "is not valid UTF-8 text"],
    [`kvraft snapshot save ${bad}`, "is not valid UTF-8 text"],
    [`kvraft doctor ${bad}`, "is not valid UTF-8 text"],
    [`kvraft member remove ${bad}`, "is not valid UTF-8 text"],
    [`kvraft ${bad}`, "Unknown command"],
    [`KVRAFT_ENDPOINTS=${bad}:1 kvraft get k`, "is not a host:port"],
    [
      `unset KVRAFT_ENDPOINTS; XDG_CONFIG_HOME=${bad} kvraft get k`,
      "XDG_CONFIG_HOME or HOME is not valid UTF-8 text",
    ],
  ]) {
    const run = shell(line!);
    expect([line, run.code, run.text]).toEqual([line, 2, ""]);
    expect(run.stderr).toContain(problem!);
  }
});

test("lines from a pipe and values on stdin keep their exact bytes", async () => {
  const run = shell(
    `printf 'put k\\377 one\\nput k\\376 \\377\\nget k\\377\\nget k\\376\\n' | kvraft repl
     printf '\\376\\377' | kvraft put v -; kvraft get --raw v`,
  );
  expect(Buffer.from(run.stdout).toString("latin1")).toBe("one\n\xff\nOK\n\xfe\xff");
});
