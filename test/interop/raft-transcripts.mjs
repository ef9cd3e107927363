// Runs the data-driven test transcripts of etcd's raft library against Portal's Raft core. They
// come from the version of the library that go/etcd pins. Each command counts as one case. Prints
// "N passed, N failed".
//
//     node test/interop/raft-transcripts.mjs [FILE_NAME_SUBSTRING]

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { goModuleFolder } from "./go.mjs";
import { buildRaftHarness } from "./raft/build.mjs";

const program = join(buildRaftHarness(), "run.js");
const args = [program, goModuleFolder("go.etcd.io/raft/v3", "etcd"), ...process.argv.slice(2)];
process.exitCode = spawnSync(process.execPath, args, { stdio: "inherit" }).status ?? 1;
