// A worker that leaves a detached grandchild behind, whose parent exits at once. Each process
// appends its role and PID to the file named by the first argument.
const { spawn } = require("node:child_process");
const { appendFileSync } = require("node:fs");

const [file, role = "worker"] = process.argv.slice(2);
const next = { worker: "parent", parent: "orphan" }[role];
appendFileSync(file, `${role} ${process.pid}\n`);
if (next !== undefined)
  spawn(process.execPath, [__filename, file, next], { detached: true, stdio: "ignore" }).unref();
if (role !== "parent") setInterval(() => {}, 1_000);
