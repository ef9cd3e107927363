// Entry point of the wrapper under which each program runs on Windows. The agent starts it.
//
//     node wrapper-process.js

import { runWrapper } from "../../io/process/windows/wrapper.ts";

void runWrapper().then((code) => process.exit(code));
