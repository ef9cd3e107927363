// Entry point of the guard process, which the agent starts.
//
//     node guard-process.js DATA-DIRECTORY

import { guard } from "./guard/guard.ts";

const [, , folder] = process.argv;
if (folder !== undefined) void guard(folder);
