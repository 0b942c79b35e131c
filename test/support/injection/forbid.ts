/** Becomes a program that the kernel kills for one system call, as under systemd's SystemCallFilter. */
import { ifEqual, installFilter, instruction, load, verdicts } from "./filter.ts";
import { numberOf } from "./linux.ts";

const [name, ...command] = process.argv.slice(2);
installFilter([load(0), instruction(ifEqual, numberOf(name), 1), verdicts.kill]);
process.execve(command[0], command, process.env);
