/** The program with code that throws, for main.test.ts. */
import "./throw-later.ts";
import "../../../src/main.ts";
