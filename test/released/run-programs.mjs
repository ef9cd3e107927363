// Runs recorded programs, each in its own process, and collects their output. TypeScript programs
// are compiled first.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { packageCommand, run } from "../../tools/support.mjs";
import { Portal } from "./built-package.mjs";
import { releasedFolder } from "./releases.mjs";

/** The output directory is inside the package, so that programs can import the package by name. */
const compiledFolder = fileURLToPath(new URL("../../dist/.released", import.meta.url));

/**
 * Compiles the TypeScript programs of all releases against the current types. Resolves to the
 * compiler's errors, or to "" on success.
 */
export async function compilePrograms() {
  const words = ["-p", releasedFolder, "--outDir", compiledFolder, "--pretty", "false"];
  const { status, output } = await run(packageCommand("tsc"), words, { capture: true });
  return status === 0 ? "" : output;
}

/**
 * Runs commands such as "client.mjs ENDPOINT" in order, and resolves to their output lines.
 *
 * ENDPOINT is replaced by the address of a new member, and DATA by an empty directory. A command
 * that ends in "&" runs in the background until the others have exited. The next command starts
 * once it has printed something.
 */
export async function runPrograms(folder, commands) {
  const placeholders = { DATA: mkdtempSync(join(tmpdir(), "portal-program-")) };
  const portal = await Portal.start({ memory: true });
  placeholders.ENDPOINT = new URL(portal.endpoints[0]).host;
  const started = [];
  try {
    for (const command of commands) {
      const [name, ...words] = command.replace(" &", "").split(" ");
      const program = startProgram(
        folder,
        name,
        words.map((word) => placeholders[word] ?? word),
      );
      started.push(program);
      await (command.endsWith(" &") ? program.firstOutput : program.exited);
    }
  } finally {
    for (const { child } of started) child.kill("SIGTERM");
    await Promise.all(started.map(({ exited }) => exited));
    await portal.close();
    rmSync(placeholders.DATA, { recursive: true });
  }
  return (await Promise.all(started.map(({ exited }) => exited))).flat();
}

function startProgram(folder, name, words) {
  const file = name.endsWith(".ts")
    ? join(compiledFolder, relative(releasedFolder, folder), name.replace(/ts$/, "js"))
    : join(folder, name);
  const options = { cwd: folder, stdio: ["ignore", "pipe", "pipe"] };
  const child = spawn(process.execPath, ["--no-warnings", file, ...words], options);
  let text = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (part) => {
      text += part;
    });
  }
  const exited = once(child, "close").then(([code, signal]) => [
    ...normalizeOutput(text),
    `${name} ended with ${signal ?? code}`,
  ]);
  return { child, exited, firstOutput: Promise.race([once(child.stdout, "data"), exited]) };
}

/**
 * Masks addresses and versions, and sorts the lines because concurrent output has no fixed order.
 */
function normalizeOutput(text) {
  return text
    .replace(/127\.0\.0\.1:\d+/g, "ADDRESS")
    .replace(/\b\d+\.\d+\.\d+\b/g, "VERSION")
    .trimEnd()
    .split("\n")
    .sort();
}
