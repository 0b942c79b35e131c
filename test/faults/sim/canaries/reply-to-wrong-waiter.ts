import type { Canary } from "../canary.ts";

export const canary: Canary = {
  fault: "A client whose entry was overwritten by another leader gets the result of the new entry.",
  edits: [
    {
      file: "src/service/request-processor.ts",
      from: `      if (waiter.term === id.term) waiter.reply.done(result);
      else waiter.reply.unknown("An entry of another leader has replaced the command in the log");`,
      to: "      waiter.reply.done(result);",
    },
    {
      file: "src/service/request-processor.ts",
      from: "    for (const chain of this.#waiters.takeAll())",
      to: "    for (const chain of [] as Waiter<Caller>[])",
    },
  ],
  runsMax: 300,
};
