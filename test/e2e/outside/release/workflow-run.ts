/** Runs the shell steps of release.yml's jobs, as a runner of GitHub would. The steps that use an action are left out. */
import { readFileSync } from "node:fs";
import { parse } from "yaml";
import { version } from "../../../../package.json";
import { temporaryDirectory } from "../../../support/processes/processes.ts";
import { root } from "../../page-shell.ts";
import { outputOf } from "../programs.ts";
import type { GitHub } from "./github.ts";

export const workflow = (name: string) =>
  parse(readFileSync(`${root}/.github/workflows/${name}.yml`, "utf8"));

export const tag = `v${version}`;
const { jobs } = workflow("release");
const longJob = workflow("long").jobs["test-release"];
const longCaller = Object.keys(jobs).find((name) => jobs[name].uses?.endsWith("/long.yml"));
export const parts: string[] = longJob.strategy.matrix.part;

let lastId = 0;

export function startRun(github: GitHub, cwd: string, ref = tag) {
  const [id, directory, type] = [++lastId, temporaryDirectory(), ref === "main" ? "branch" : "tag"];
  const env = {
    ...github.env,
    PRIVATE: `${github.isPrivate}`,
    GITHUB_RUN_ID: `${id}`,
    GITHUB_REF_TYPE: type,
    GITHUB_REF_NAME: ref,
    GITHUB_OUTPUT: `${directory}/output`,
    GITHUB_STEP_SUMMARY: `${directory}/summary`,
  };
  let attempt = 0;
  return {
    read: (file: "output" | "summary") => readFileSync(`${directory}/${file}`, "utf8"),

    async job(name: string) {
      for (const step of jobs[name].steps.filter(({ run }) => run)) {
        if (step.if && !new Function("github", `return ${step.if}`)({ ref_type: type })) continue;
        const GH_TOKEN = step.env?.GH_TOKEN ? "token" : "";
        await outputOf(["bash", "-eo", "pipefail", "-c", step.run], { cwd, env: { ...env, GH_TOKEN } });
      }
    },

    /** Adds an attempt of the long check, in which these parts have run. Those without a conclusion have passed. */
    endLongCheck(conclusions = {}, ran = parts) {
      attempt++;
      for (const part of ran) {
        const name = `${longCaller} / ${longJob.name.replace(/\$\{\{ matrix.part }}/, part)}`;
        const conclusion = part in conclusions ? conclusions[part] : "success";
        github.jobs.unshift({ run_id: id, run_attempt: attempt, name, conclusion });
      }
    },
  };
}

export const installCommands = (notes: string): string => /^```sh\n(.*?)^```/ms.exec(notes)[1];
