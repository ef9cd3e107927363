// Provides the servers, programs and temporary files that many interop tests need.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, onTestFinished } from "vitest";
import { freePorts } from "../support/free-ports.mjs";
import { startEtcd, startPortal } from "../support/servers.mjs";
import { until } from "../support/until.mjs";
import { binary } from "./binaries.mjs";

export const serverKinds = ["etcd", "portal"];

/** The lowest cost that both servers accept, for tests that are not about the hashes. */
export const cheapPasswords = "--bcrypt-cost=4";

/** Starts a single member of the kind "etcd" or "portal". The caller stops it. */
export function startServer(kind, options = {}) {
  return kind === "etcd" ? startEtcd({ ...options, binary: binary("etcd") }) : startPortal(options);
}

/** Starts a single member that is stopped when the current test ends. */
export async function startServerForTest(kind, options) {
  const server = await startServer(kind, options);
  onTestFinished(() => server.stop());
  return server;
}

/** Resolves to a loopback endpoint that is reserved for this process and has no listener. */
export async function closedEndpoint() {
  const [port] = await freePorts(1);
  return `127.0.0.1:${port}`;
}

/**
 * Returns a function that returns a new path, ending in `name`, in a temporary directory. The
 * directory is removed after the enclosing file or `describe` block.
 */
export function temporaryPaths(prefix) {
  let folder;
  let count = 0;
  afterAll(() => {
    if (folder) rmSync(folder, { recursive: true, force: true });
  });
  return (name) => {
    folder ??= mkdtempSync(join(tmpdir(), `portal-${prefix}-`));
    count += 1;
    return join(folder, `${count}-${name}`);
  };
}

/** Runs a program to its end, and resolves to its exit status and output. Rejects if it hangs. */
export async function runProgram(command, args, { input = "", ...options } = {}) {
  const program = spawnProgram(command, args, { ...options, timeout: 120_000 });
  // A program may exit without reading its input.
  program.child.stdin.on("error", () => {});
  program.child.stdin.end(input);
  const status = await program.exited;
  assert.ok(!program.child.killed, `${command} ${args.join(" ")} did not exit`);
  return { status, stdout: program.stdout, stderr: program.stderr };
}

/** Starts a long-running program that is killed when the current test ends. */
export function startProgram(command, args, options) {
  const program = spawnProgram(command, args, options);
  onTestFinished(() => {
    program.child.kill("SIGKILL");
  });
  return program;
}

function spawnProgram(command, args, { encoding = "utf8", ...options } = {}) {
  const child = spawn(command, args, options);
  const program = {
    child,
    stdout: "",
    stderr: "",
    /** Resolves to the exit status once the output is complete. */
    exited: once(child, "close").then(([status]) => status),
    /** Waits until `pattern` matches the standard output, or the text that `read` returns. */
    waitForOutput: (pattern, read = () => program.stdout) =>
      until(
        () => `${command} prints ${pattern}. Its output is:\n${program.stdout}${program.stderr}`,
        () => pattern.test(read()),
      ),
  };
  child.stdout.setEncoding(encoding).on("data", (text) => {
    program.stdout += text;
  });
  child.stderr.setEncoding("utf8").on("data", (text) => {
    program.stderr += text;
  });
  return program;
}
