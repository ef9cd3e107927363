// Talks to a driver, which is a small program around one client library. A driver has no workload of
// its own and repeats no call, so that all clients get the same load and are judged by the same code.
//
// A driver reads commands, one to a line, and runs them concurrently. It answers each with `ID ok`
// or `ID error TEXT`, and exits when its input closes.
//
//     ID open KEY ENDPOINT...   Creates a client that watches KEY and keeps a lease of 10 s alive.
//                               Both streams start on the first endpoint.
//     ID write KEY              Puts KEY with that client.
//     ID read KEY               Gets KEY with that client.
//
// It also prints the notices `KEY lease LEASE_ID`, `KEY event`, `KEY watch-ended TEXT`,
// `KEY renewal-failed TEXT` and `KEY lease-lost TEXT`.
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";

/**
 * @typedef {(kind: string, text: string) => void} NoticeListener
 * @typedef {Pick<Driver, "open" | "call" | "checkRunning">} ClientDriver
 */

const maxLogLength = 4_000;
const openTimeoutMs = 120_000;

export class Driver {
  #child;
  #log = "";
  #lastId = 0;
  /** @type {Map<string, NoticeListener>} The listeners by key and by the id of a pending command. */
  #listeners = new Map();
  /** @type {Promise<Error>} */
  #exited;
  /** @type {Error | undefined} */
  #exitError;

  /** @param {string[]} command */
  constructor(command) {
    this.#child = spawn(command[0], command.slice(1));
    const keep = (text) => {
      this.#log = (this.#log + text).slice(-maxLogLength);
    };
    this.#child.on("error", keep);
    this.#child.stdin.on("error", keep);
    this.#child.stderr.on("data", keep);
    this.#exited = new Promise((resolve) => {
      this.#child.on("close", () => {
        this.#exitError = new Error(`${command.join(" ")} exited:\n${this.#log}`);
        resolve(this.#exitError);
      });
    });
    createInterface(this.#child.stdout).on("line", (line) => {
      const [subject, kind, ...text] = line.split(" ");
      this.#listeners.get(subject)?.(kind, text.join(" "));
    });
  }

  /** @type {(key: string, endpoints: string[], onNotice: NoticeListener) => Promise<void>} */
  open(key, endpoints, onNotice) {
    this.#listeners.set(key, onNotice);
    // Some clients try to connect forever. The exit fails the command with the driver's log.
    const timer = setTimeout(() => this.stop(), openTimeoutMs);
    return this.call("open", key, ...endpoints).finally(() => clearTimeout(timer));
  }

  /** @type {(command: string, ...words: string[]) => Promise<void>} */
  call(command, ...words) {
    const id = String(++this.#lastId);
    this.#child.stdin.write(`${id} ${command} ${words.join(" ")}\n`);
    return new Promise((resolve, reject) => {
      this.#exited.then(reject);
      this.#listeners.set(id, (kind, text) => {
        this.#listeners.delete(id);
        if (kind === "ok") resolve();
        else reject(new Error(text));
      });
    });
  }

  /** Throws if the driver has exited. A crash beside etcd would otherwise excuse any failure of Portal. */
  checkRunning() {
    if (this.#exitError) throw this.#exitError;
  }

  async stop() {
    this.#child.kill("SIGKILL");
    await this.#exited;
  }
}
