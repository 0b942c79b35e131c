/**
 * The timers as they are when kvraft is loaded. Tests of applications replace the global ones, as `useFakeTimers` of Jest
 * and Vitest does, while the client talks to real servers in real time.
 */
import { nodePerfHooks, nodeTimers } from "./node-modules.ts";

// Jest can replace the globals before any module loads, but leaves these modules alone. Bun is slow to load them.
const isBun = "Bun" in globalThis;
export const { setTimeout, clearTimeout, setImmediate } = isBun ? globalThis : nodeTimers();
export const { performance } = isBun ? globalThis : nodePerfHooks();
