// Portal's server programs must keep serving when they cannot write their output, and when they
// receive more connections than they have file descriptors. The test needs Linux for /dev/full and
// /proc.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { Client } from "../../src/client/client.ts";
import { freePorts } from "../support/free-ports.mjs";
import { mainScript } from "../support/servers.mjs";

const polling = { interval: 100 };
const maxDescriptors = 256;

describe.skipIf(process.platform !== "linux")("with a low file descriptor limit", () => {
  test.each([
    ["on a full disk", ">/dev/full 2>&1"],
    ["on a closed pipe", ""],
  ])("all server programs keep serving with their output %s", async (_, redirection) => {
    const folder = mkdtempSync(join(tmpdir(), "portal-scarcity-"));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const [own, peer, native, gateway, proxy, transfer] = (await freePorts(6)).map(
      (port) => `127.0.0.1:${port}`,
    );
    const run = (line: string) => start(line.split(" "), redirection, folder);
    const urls = `--listen-client-urls=http://${own} --listen-peer-urls=http://${peer} --listen-native-urls=tcp://${native}`;
    const member = run(`server --data-dir=data --log-outputs=stdout,stderr,/dev/full ${urls}`);
    await member.survives(waitUntilServing(`${own}/health`));

    const to = `--endpoints=${own}`;
    const web = run(`transfer ${to} --listen=${transfer} --no-dashboard --no-plan`);
    const client = new Client({ endpoints: `${own}` });
    onTestFinished(() => client.close());
    const agents = async () => (await fetch(`http://${transfer}/manage/agents`)).text();
    await Promise.all([
      web.survives(waitUntilServing(`${transfer}/`)),
      run(`gateway start ${to} --listen-addr=${gateway}`).survives(
        waitUntilServing(`${gateway}/health`),
      ),
      run(`grpc-proxy start ${to} --listen-addr=${proxy}`).survives(
        waitUntilServing(`${proxy}/health`),
      ),
      run(`agent ${to} --name=speechless --data-dir=agent --no-plan`).survives(
        expect.poll(agents, polling).toContain("speechless"),
      ),
    ]);

    await expect.poll(() => client.put("before", "1")).toBeDefined();
    for (const [{ pid }, address] of [
      [member, own],
      [member, native],
      [member, peer],
      [web, transfer],
    ] as const) {
      await floodConnections(`${address}`);
      expect(readdirSync(`/proc/${pid}/fd`).length, address).toBeLessThan(maxDescriptors - 20);
    }
    await expect.poll(() => client.put("after", "1")).toBeDefined();
  });
});

function start(args: readonly string[], redirection: string, cwd: string) {
  const script = `ulimit -n ${maxDescriptors}; exec "$@" ${redirection}`;
  const child = spawn("sh", ["-c", script, "sh", process.execPath, mainScript, ...args], { cwd });
  child.stdout.destroy();
  child.stderr.destroy();
  const ended = once(child, "exit").then(([status]) => `${args[0]} exited with ${status}`);
  onTestFinished(async () => {
    child.kill("SIGINT");
    await ended;
  });
  return {
    pid: child.pid,
    async survives(wait: Promise<unknown>) {
      expect(await Promise.race([ended, wait.then(() => "serves")])).toBe("serves");
    },
  };
}

async function waitUntilServing(page: string): Promise<void> {
  await expect.poll(async () => (await fetch(`http://${page}`)).status, polling).toBe(200);
}

/** Opens too many connections and resolves when the server closes one. The others stay open. */
function floodConnections(address: string): Promise<void> {
  const port = Number(address.split(":")[1]);
  return new Promise((resolve) => {
    for (let i = 0; i < maxDescriptors; i++) {
      const socket = connect(port, "127.0.0.1").resume();
      socket.on("error", () => {}).on("close", () => resolve());
      onTestFinished(() => void socket.destroy());
    }
  });
}
