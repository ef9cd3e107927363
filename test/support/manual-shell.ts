// A bash session that runs the commands of one page of the manual in a temporary directory.
// It replaces the documented ports with free ones and scales timeouts to the machine's load.

import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { freePorts } from "./free-ports.mjs";
import { measureStretch } from "./stretch.ts";

const bin = fileURLToPath(new URL("../../bin", import.meta.url));
/** Ports of the single member, of the example cluster's clients and peers, and of a worker. */
const documentedPorts = [2379, 2380, 2401, 2402, 2403, 2391, 2392, 2393, 8080];
/** Only a command that hangs reaches this limit, even on a slow machine. */
const commandTimeoutMs = 600_000;
const endMarker = /\n--- failed: (\w+) ---\n/;

export class ManualShell {
  readonly #directory = mkdtempSync(join(tmpdir(), "portal-operate-"));
  readonly #stretch = measureStretch();
  readonly #ports: readonly number[];
  readonly #bash: ChildProcess;
  #output = "";
  #wake: () => void = () => {};

  static async start(): Promise<ManualShell> {
    return new ManualShell(await freePorts(documentedPorts.length));
  }

  private constructor(ports: readonly number[]) {
    this.#ports = ports;
    this.#bash = spawn("bash", ["--norc", "--noprofile"], {
      cwd: this.#directory,
      detached: true,
      stdio: ["pipe", "pipe", "ignore"],
      env: {
        ...process.env,
        PATH: `${bin}:${process.env.PATH}`,
        HOME: this.#directory,
        NO_COLOR: "1",
        PORTAL_ENDPOINTS: `127.0.0.1:${ports[0]}`,
        PORTAL_DIAL_TIMEOUT: `${2 * this.#stretch}s`,
        PORTAL_COMMAND_TIMEOUT: `${5 * this.#stretch}s`,
      },
    });
    this.#bash.stdout?.setEncoding("utf8").on("data", (chunk) => {
      this.#output += chunk;
      this.#wake();
    });
    const table = documentedPorts.map((port, i) => `[${port}]=${ports[i]}`).join(" ");
    this.#bash.stdin?.write(`exec 2>&1; trap 'failed=true' ERR; ports=(${table})\n`);
  }

  /** Returns the output with the documented ports, and whether any command of the script failed. */
  async run(script: string): Promise<{ lines: string[]; hasFailed: boolean }> {
    this.#output = "";
    this.#bash.stdin?.write(
      `failed=false\n${this.#adapt(script)}\nprintf '\\n--- failed: %s ---\\n' $failed\n`,
    );
    const deadlineMs = performance.now() + commandTimeoutMs;
    while (!endMarker.test(this.#output)) {
      if (performance.now() > deadlineMs) throw new Error(`${script} hangs:\n${this.#output}`);
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        setTimeout(resolve, 200);
      });
    }
    const [output = "", failed] = this.#output.split(endMarker);
    const text = output
      .replace(/\n$/, "")
      .replace(/\b\d{5}\b/g, (port) => `${documentedPorts[this.#ports.indexOf(+port)] ?? port}`);
    return { lines: text === "" ? [] : text.split("\n"), hasFailed: failed === "true" };
  }

  /** Kills the shell and everything that it started, and removes its directory. */
  close(): void {
    if (this.#bash.pid !== undefined) process.kill(-this.#bash.pid, "SIGKILL");
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 5 });
  }

  /** Also keeps servers off the default ports, and sends background output to background.log. */
  #adapt(script: string): string {
    return script
      .replace(/portal server(?:.|\\\n)*?(?= &$)/gm, withListenUrls)
      .replace(/\b(?:239|240)\$n\b/g, (port) => `\${ports[${port}]}`)
      .replace(/\b(?:23\d\d|240\d|8080)\b/g, (port) => {
        const free = this.#ports[documentedPorts.indexOf(Number(port))];
        if (free === undefined) throw new Error(`Port ${port} is not in documentedPorts.`);
        return `${free}`;
      })
      .replace(/(?<=--command-timeout=|--max-time )\d+/g, (time) => `${+time * this.#stretch}`)
      .replace(/^name: m\$n$/m, (line) => `${line}\nelection-timeout: ${1_000 * this.#stretch}`)
      .replace(/ &$/gm, " >> background.log 2>&1 &");
  }
}

function withListenUrls(command: string): string {
  if (command.includes("--config-file")) return command;
  const clientUrls = command.includes("--listen-client-urls")
    ? ""
    : " --listen-client-urls=http://127.0.0.1:2379";
  return `${command}${clientUrls} --listen-peer-urls=http://127.0.0.1:2380`;
}
