// Runs Portal as a system service: under systemd, under nohup, as PID 1 and with clients that
// disappear.

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { isLong } from "./support/length.ts";
import { removeFolder } from "./support/remove-folder.ts";
import { mainScript, portalScript, startPortal } from "./support/servers.mjs";

const etcd = join(dirname(portalScript), "etcd");
const isLinux = process.platform === "linux";
const has = (program: string) => isLinux && spawnSync(program, ["--version"]).status === 0;

/**
 * A stand-in for systemd. It prints each notification after the sender's pid, as the kernel reports
 * it.
 */
const receiver = `
import socket, struct, sys
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
s.bind(sys.argv[1].replace("@", "\\0"))
print("bound", flush=True)
while True:
    text, more, _, _ = s.recvmsg(999, socket.CMSG_SPACE(12))
    print(struct.unpack("3i", more[0][2])[0], text.decode(), flush=True)
`;

async function start(command: string[], env: Record<string, string> = {}) {
  const server = await startPortal({ command, env });
  onTestFinished(() => server.stop());
  return server;
}

type Launch = (
  command: string[],
  env: Record<string, string>,
  cwd: string,
) => Promise<{ pid: number }>;

let sharedMember: ReturnType<typeof startPortal> | undefined;
afterAll(async () => (await sharedMember)?.stop());

/** Launches a program that needs a running member, such as an agent or a proxy. */
const besideMember: Launch = async (words, env, cwd) => {
  sharedMember ??= startPortal();
  const { endpoint } = await sharedMember;
  const child = spawn(portalScript, [...words, `--endpoints=${endpoint}`], {
    cwd,
    env: { ...process.env, ...env },
    stdio: "ignore",
  });
  const ended = once(child, "exit");
  onTestFinished(async () => {
    child.kill();
    await ended;
  });
  return { pid: child.pid as number };
};

async function underSystemd(command: string[], prefix: string, launch: Launch = start) {
  const folder = mkdtempSync(join(tmpdir(), "notify-"));
  const NOTIFY_SOCKET = prefix + join(folder, "s");
  const systemd = spawn("python3", ["-c", receiver, NOTIFY_SOCKET]);
  onTestFinished(async () => {
    systemd.kill();
    await removeFolder(folder);
  });
  let notifications = "";
  systemd.stdout.on("data", (chunk) => {
    notifications += chunk;
  });
  await expect.poll(() => notifications).toContain("bound");
  const { pid } = await launch(command, { NOTIFY_SOCKET, WATCHDOG_USEC: "300000" }, folder);
  await expect.poll(() => notifications).toMatch(/READY=1.*WATCHDOG=1.*WATCHDOG=1/s);
  process.kill(pid, "SIGTERM");
  await expect.poll(() => notifications).toContain("STOPPING=1");
  return { pid, notifications };
}

const sockets: [string, string][] = [
  ["a path", ""],
  ["an abstract name", "@"],
];

// The next test passes a path to the same launcher.
test.runIf(has("python3") && has("perl")).each(sockets.slice(isLong ? 0 : 1))(
  "bin/etcd sends READY, WATCHDOG and STOPPING from its own pid to a systemd socket at %s",
  async (_, prefix) => {
    const { pid, notifications } = await underSystemd([etcd], prefix);
    expect(notifications).toMatch(new RegExp(`^bound\n(${pid} (READY|WATCHDOG|STOPPING)=1\n?)+$`));
  },
);

test
  .runIf(has("python3") && has("perl"))
  .each([
    "gateway start --listen-addr=127.0.0.1:0",
    "grpc-proxy start --listen-addr=127.0.0.1:0 --advertise-client-url=",
    "agent --data-dir=agent",
    "transfer --listen=127.0.0.1:0",
  ])("portal %s sends READY, WATCHDOG and STOPPING from its own pid", async (command) => {
  const { pid, notifications } = await underSystemd(command.split(" "), "", besideMember);
  expect(notifications).toMatch(new RegExp(`^bound\n(${pid} (READY|WATCHDOG|STOPPING)=1\n?)+$`));
});

test.runIf(has("python3")).each(sockets)(
  "a member without a launcher notifies a systemd socket at %s from its own pid",
  async (_, prefix) => {
    const { pid, notifications } = await underSystemd(
      [process.execPath, mainScript, "server"],
      prefix,
    );
    expect(notifications).toMatch(new RegExp(`^bound\n(${pid} (READY|WATCHDOG|STOPPING)=1\n?)+$`));
  },
);

test.runIf(has("python3") && has("systemd-notify"))(
  "a member without a launcher and without addons notifies systemd through systemd-notify",
  async () => {
    const command = [process.execPath, "--no-addons", mainScript, "server"];
    const { notifications } = await underSystemd(command, "");
    expect(notifications.match(/READY=1/g)).toHaveLength(1);
  },
);

test.each([
  ["bin/etcd", [etcd]],
  ["node", [process.execPath, mainScript, "etcd"]],
])("a member started with nohup and %s survives SIGHUP", async (_, command) => {
  const server = await start(["nohup", ...command]);
  process.kill(server.pid, "SIGHUP");
  expect((await fetch(`http://${server.endpoint}/health`)).status).toBe(200);
  // The exit reports the first signal that the member acted on, which must not be SIGHUP.
  process.kill(server.pid, "SIGINT");
  expect(await server.exited).toMatchObject({ signal: "SIGINT" });
});

test("without nohup, SIGHUP shuts a member down gracefully", async () => {
  const server = await start([portalScript, "server"]);
  process.kill(server.pid, "SIGHUP");
  expect(await server.exited).toMatchObject({ status: 0 });
});

const asFirstProcess = ["--pid", "--kill-child", "--mount-proc"];

test.runIf(spawnSync("unshare", [...asFirstProcess, "true"]).status === 0 && has("pgrep"))(
  "a member that is PID 1 of a container exits with status 0 on SIGTERM",
  async () => {
    const server = await start(["unshare", ...asFirstProcess, etcd]);
    const pid = Number(spawnSync("pgrep", ["-P", String(server.pid)]).stdout);
    expect(readFileSync(`/proc/${pid}/status`, "utf8")).toMatch(/^NSpid:.*\t1$/m);
    process.kill(pid, "SIGTERM");
    expect(await server.exited).toMatchObject({ status: 0 });
  },
);

/**
 * Runs a member on a pseudo-terminal, closes the terminal once the member is serving, and prints
 * the wait status.
 */
const terminal = `
import os, pty, sys
pid, screen = pty.fork()
if pid == 0: os.execv(sys.argv[1], sys.argv[1:])
shown = b""
while b"greeting" not in shown: shown += os.read(screen, 9999)
os.close(screen)
print(os.waitpid(pid, 0)[1])
`;

test.runIf(has("python3"))("closing the terminal shuts a member down gracefully", async () => {
  const folder = mkdtempSync(join(tmpdir(), "terminal-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const urls = ["client", "peer"].map((kind) => `--listen-${kind}-urls=http://127.0.0.1:0`);
  const member = [process.execPath, mainScript, "server", `--data-dir=${folder}`, ...urls];
  expect(await text(spawn("python3", ["-c", terminal, ...member]).stdout)).toBe("0\n");
});

test.runIf(isLinux)(
  "idle client and peer connections get a TCP keepalive probe within 30 s",
  async () => {
    const server = await start([etcd]);
    for (const port of [server.port, server.peerPort]) {
      const socket = connect(port, "127.0.0.1").on("error", () => {});
      await once(socket, "connect");
      const hex = (number = 0) => number.toString(16).padStart(4, "0");
      // In /proc/net/tcp, timer type 2 is keepalive, and its value is in hundredths of a second.
      const row = new RegExp(`:${hex(port)} \\w+:${hex(socket.localPort)} 01 \\S+ 02:(\\w+)`, "i");
      const left = () =>
        Number.parseInt(row.exec(readFileSync("/proc/net/tcp", "utf8"))?.[1] ?? "", 16);
      await expect.poll(left).toBeLessThanOrEqual(3000);
      socket.destroy();
    }
  },
);
