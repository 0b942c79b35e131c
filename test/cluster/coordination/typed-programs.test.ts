// Goal: each program of the corpus stores what the manual says, with both major versions of Zod.
import { expect, test } from "bun:test";
import { z as zod4 } from "zod";
import { z as zod3 } from "zod/v3";
import { runPrograms, zodForms } from "../../support/typed-programs.ts";
import { onStage } from "./stage.ts";

for (const [library, z] of Object.entries({ zod4, zod3 }))
  test(
    `with ${library}, each program stores what the manual says`,
    onStage(async ({ client }) => {
      const { found, wanted } = await runPrograms(client, library, zodForms(z));
      expect(found).toEqual(wanted);
      expect(Object.keys(found)).toHaveLength(137);
    }),
  );
