// Installs the pinned client libraries and builds their drivers, unless an earlier run has done so.
// Each function returns the command that starts a program.
import { execFileSync } from "node:child_process";
import { copyFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root, say } from "../../../tools/support.mjs";
import { cached } from "../../platforms/downloads.mjs";

export const driversFolder = join(root, "test/interop/side-by-side/drivers");

/** @returns {string[]} */
export function installJavaDriver() {
  const sources = ["java/Driver.java", "java/GrowingResolver.java"];
  const folder = build(["java/pom.xml", ...sources], (output) => {
    const goal = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies";
    run("mvn", "--batch-mode", "--quiet", "--file=java", goal, `-DoutputDirectory=${output}`);
    run("javac", "-cp", `${output}/*`, "-d", output, ...sources);
  });
  // These flags save CPU time in a short run.
  const flags = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];
  return ["java", ...flags, "-cp", `${folder}:${folder}/*`, "Driver"];
}

/** @returns {string[]} */
export function installRustDriver() {
  const folder = build(["rust/Cargo.toml", "rust/Cargo.lock", "rust/src/main.rs"], (output) => {
    const target = join(root, "test/interop/.cache/cargo");
    const paths = ["--manifest-path=rust/Cargo.toml", `--target-dir=${target}`];
    run("cargo", "build", "--locked", "--quiet", ...paths);
    copyFileSync(join(target, "debug/driver"), join(output, "driver"));
  });
  return [join(folder, "driver")];
}

/**
 * Returns a Python interpreter that sees only the packages in drivers/python/NAME.txt.
 * @type {(name: string) => string[]}
 */
export function installPython(name) {
  const list = `python/${name}.txt`;
  const flags = ["--quiet", "--no-deps", `--requirement=${list}`];
  const make = (output) => run("python3", "-m", "pip", "install", ...flags, `--target=${output}`);
  const folder = build([list], make, execFileSync("python3", ["--version"]).toString());
  return ["env", `PYTHONPATH=${folder}`, "python3", "-S", "-u"];
}

/** @type {(inputs: string[], make: (output: string) => void, runtime?: string) => string} */
function build(inputs, make, runtime = "") {
  const contents = inputs.map((path) => readFileSync(join(driversFolder, path), "utf8"));
  return cached([runtime, ...contents].join(), (output) => {
    say(`installing ${inputs[0]} ...`);
    make(output);
  });
}

/** @type {(program: string, ...args: string[]) => void} */
function run(program, ...args) {
  try {
    execFileSync(program, args, { cwd: driversFolder, stdio: "inherit" });
  } catch (error) {
    if (error.code !== "ENOENT") throw error;
    throw new Error(`Cannot build a client's driver: ${program} is not in PATH. Install it.`);
  }
}
