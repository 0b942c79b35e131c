import { Prng } from "../../src/env/prng.ts";

const parts = [
  ..."'\"`\\$!#~=:,{[*&|>% \t\n\r\x1b\x7f\x85\xa0\u2028\ufeff\uffffé😀",
  ...[
    "",
    "\r\n",
    "\n\ufeff",
    "'\\''",
    "$(echo ran)",
    "`echo ran`",
    "$HOME",
    "\\n",
    ": ",
    "no",
    "1.10",
    "null",
    "\n---\n",
    "```",
  ],
];
const prng = new Prng(1);
const mixed = Array.from({ length: 300 }, () =>
  Array.from({ length: prng.int(2, 6) }, () => prng.pick(parts)).join(""),
);

/** Texts that mean something to a shell, to YAML or to a reader of lines, each under the name of a variable. */
export const awkwardValues = Object.fromEntries([...parts, ...mixed].map((value, at) => [`V${at}`, value]));
