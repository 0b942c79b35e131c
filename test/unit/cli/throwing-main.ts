/** The program with code that throws, for main.real.test.ts. */
import "./throw-later.ts";
import "../../../src/main.ts";
