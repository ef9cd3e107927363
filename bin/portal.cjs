#!/usr/bin/env node
// Runs the built form of src/main.ts. This file avoids new syntax so that an old Node can run it
// and report its version. Package managers link to this file instead of bin/portal because Windows
// has no sh.
const launch = `${__dirname}/../dist/program/launch.cjs`;
const [major, minor] = process.versions.node.split(".").map(Number);

if (major < 20 || (major === 20 && minor < 19)) {
  refuse(
    `Portal needs Node 20.19 or newer; this is ${process.versions.node} (${process.execPath})`,
    "install a newer Node and run the command again",
  );
}
if (!require("node:fs").existsSync(launch)) {
  refuse("Portal is not built yet", "run `npm run build` in Portal's directory");
}
require(launch);

function refuse(message, hint) {
  console.error(`Error: ${message}\nHint: ${hint}`);
  process.exit(1);
}
