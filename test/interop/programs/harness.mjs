// Helpers that the gRPC and HTTP/2 suites share, for running external programs and counting
// results.

import { spawn } from "node:child_process";
import { once } from "node:events";
import net from "node:net";

export async function waitForPort(port) {
  for (let tries = 0; tries < 600; tries++) {
    const socket = net.connect(port, "127.0.0.1");
    const connected = await Promise.race([
      once(socket, "connect").then(() => true),
      once(socket, "error").then(() => false),
    ]).catch(() => false);
    socket.destroy();
    if (connected) return;
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  throw new Error(`timed out waiting for a listener on port ${port}`);
}

/**
 * Runs a program and resolves to its exit code and output, even if the code is not 0. Kills it
 * after `timeoutMs`.
 */
export async function runProgram(command, args, timeoutMs = 30_000) {
  const child = spawn(command, args, { stdio: ["ignore", "pipe", "pipe"] });
  let output = "";
  child.stdout.on("data", (chunk) => {
    output += chunk;
  });
  child.stderr.on("data", (chunk) => {
    output += chunk;
  });
  const timer = setTimeout(() => child.kill("SIGKILL"), timeoutMs);
  const [code] = await once(child, "close");
  clearTimeout(timer);
  return { code, output };
}

/** Starts a server, and resolves to its process once `port` accepts connections. */
export async function startServer(command, args, port) {
  const child = spawn(command, args, { stdio: ["ignore", "ignore", "inherit"] });
  await waitForPort(port);
  return child;
}

export async function stopServer(child) {
  if (child.exitCode !== null) return;
  child.kill("SIGTERM");
  const timer = setTimeout(() => child.kill("SIGKILL"), 2_000);
  await once(child, "exit");
  clearTimeout(timer);
}

export class Score {
  passed = 0;
  failed = 0;

  add(name, ok, output = "") {
    if (ok) this.passed++;
    else {
      this.failed++;
      console.log(`FAILED ${name}\n${output.trimEnd()}`);
    }
  }

  finish() {
    console.log(`${this.passed} passed, ${this.failed} failed`);
    process.exitCode = this.failed === 0 && this.passed > 0 ? 0 : 1;
  }
}

export const coreCases = [
  "empty_unary",
  "large_unary",
  "client_streaming",
  "server_streaming",
  "ping_pong",
  "empty_stream",
  "custom_metadata",
  "status_code_and_message",
  "special_status_message",
  "unimplemented_method",
  "unimplemented_service",
  "cancel_after_begin",
  "cancel_after_first_response",
  "timeout_on_sleeping_server",
  "rpc_soak",
  "channel_soak",
];
export const compressionCases = [
  "client_compressed_unary",
  "client_compressed_streaming",
  "server_compressed_unary",
  "server_compressed_streaming",
];
