// Gives a program the host name of its pod. The program loads this file before its own code (BUN_OPTIONS=--preload).
require("node:os").hostname = () => process.env.HOSTNAME;
