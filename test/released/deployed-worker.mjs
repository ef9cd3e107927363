// Deploys the worker of a recorded data directory, and runs the agents that record and test it.
import { execFile } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { mainScript, spawnServer } from "../support/servers.mjs";

const app = fileURLToPath(new URL("../../examples/app", import.meta.url));

/**
 * Deploys two generations of the example app as the worker "web". Both run on a real agent, so the
 * store also holds what the planner and the agent write, and a generation to roll back to.
 */
export async function deployWorker({ endpoints }) {
  const code = mkdtempSync(join(tmpdir(), "portal-app-"));
  cpSync(app, code, { recursive: true });
  // The command starts only if the symbolic link and the executable bit survive unpacking.
  mkdirSync(join(code, "bin"));
  writeFileSync(join(code, "bin/start"), "#!/bin/sh\nexec node server.js\n", { mode: 0o755 });
  symlinkSync("bin/start", join(code, "start"));
  const command = [mainScript, `--endpoints=${endpoints}`, "worker", "deploy", "web", code];
  const deploy = (...words) => promisify(execFile)(process.execPath, [...command, ...words]);
  await withAgent(endpoints, "recorded", async () => {
    await deploy("--assign-ports", "http", "--check", "/health", "--", "./start");
    writeFileSync(join(code, "version.js"), 'export const version = "two";\n');
    await deploy();
  });
  rmSync(code, { recursive: true });
}

/** Runs an agent with an empty data directory until `use` settles. */
export async function withAgent(endpoints, name, use) {
  const folder = mkdtempSync(join(tmpdir(), "portal-agent-"));
  const flags = [`--name=${name}`, `--data-dir=${folder}`, `--endpoints=${endpoints}`];
  const command = [process.execPath, mainScript, "agent", ...flags, "--stop-workers"];
  const agent = spawnServer({ name, command, folder });
  try {
    await use(agent);
  } finally {
    await agent.stop();
  }
}
