/** With `bun --preload`, this file breaks KvraftLevel. */
import { editedTexts, loadInstead } from "../../../faults/sim/canary.ts";
import { inclusiveLimit } from "./inclusive-limit.ts";

loadInstead(editedTexts({ edits: [inclusiveLimit] }));
