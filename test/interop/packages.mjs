// Lists the system programs that the suites need, and the Debian packages that provide them.
//
//     node test/interop/packages.mjs [SUITE ...]
//
// As root, the script installs the missing packages. Otherwise it prints what to install.
import { fileURLToPath } from "node:url";
import { needPackages } from "../../tools/debian-packages.mjs";
import { say } from "../../tools/support.mjs";
import { loopDiskPackages } from "../support/loop-disk.mjs";

const java = { "default-jdk-headless": "javac", maven: "mvn" };
const protoc = {
  "protobuf-compiler": "protoc",
  "libprotobuf-dev": "/usr/include/google/protobuf/message.h",
};

/**
 * Maps each suite to its packages, and each package to a command or file that shows that it is
 * installed.
 */
const needs = {
  cli: { zsh: "zsh" },
  "api-server": { openssl: "openssl" },
  dashboard: process.env.CHROMIUM ? {} : { chromium: "chromium" },
  "loop-disks": loopDiskPackages,
  "front-door": { caddy: "caddy", pebble: "pebble", openssl: "openssl" },
  "server-backup": { restic: "restic", sqlite3: "sqlite3" },
  native: { cmake: "cmake", "g++": "g++", make: "make", ...protoc, ...java },
  "side-by-side": { gcc: "cc", openssl: "openssl", "python3-pip": "pip3", ...protoc, ...java },
};

/**
 * Installs the packages that these suites need, in one apt call. If that is not possible, throws an
 * error that lists them.
 */
export function ensurePackages(suites) {
  needPackages(Object.assign({}, ...suites.map((suite) => needs[suite])));
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const suites = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(needs);
  ensurePackages(suites);
  say(`the system packages are installed for: ${suites.join(", ")}`);
}
