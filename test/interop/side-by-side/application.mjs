// Runs the workload of one application on a driver, and records what the application notices.
//
// Calls start at a fixed rate, whether or not earlier ones have finished. Every phase of a fault thus
// meets a write and a read, and a balancer's random choices average out.
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../support/until.mjs";

/**
 * @typedef {object} Success
 * @property {"write" | "read" | "event"} kind
 * @property {number} atMs The time from the start of the fault to the answer.
 * @property {number} tookMs The duration of a call, or 0 for an event.
 *
 * @typedef {object} Report
 * @property {string} client
 * @property {import("./clients.mjs").Usage} usage
 * @property {Success[]} successes
 * @property {Record<string, { count: number, atMs: number, text: string }>} failures
 *   The failures by kind, with the time and text of the first.
 */

/** An application starts a write and a read for each of its endpoints in this time. */
const periodMs = 1_000;

export class Application {
  /** @type {Report} */
  report;
  callsInFlight = 0;
  #key;
  #driver;
  #commands;
  /** @type {bigint | undefined} */
  #leaseId;
  #startedMs = Infinity;

  /**
   * @param {Pick<Report, "client" | "usage"> & { key: string }} options
   * @param {import("./driver.mjs").ClientDriver} driver
   */
  constructor({ client, usage, key }, driver) {
    this.report = { client, usage, successes: [], failures: {} };
    this.#key = key;
    this.#driver = driver;
    this.#commands = usage.isSerial ? ["write"] : ["write", "read"];
  }

  /**
   * Connects, and rejects unless the calls and the watch work.
   * @param {string[]} endpoints
   */
  async open(endpoints) {
    await this.#driver.open(this.#key, endpoints, (kind, text) => {
      if (kind === "lease") this.#leaseId = BigInt(text);
      else if (kind === "event") this.#succeed(kind, 0);
      else this.#fail(kind, text);
    });
    for (const command of this.#commands) await this.#driver.call(command, this.#key);
    const { client, usage, successes } = this.report;
    if (!usage.isSerial) await until(`an event for ${client}`, () => successes.length > 0);
  }

  /**
   * Starts calls until `signal` aborts.
   * @param {AbortSignal} signal
   */
  async run(signal) {
    const { members, isSerial, delayMs = 0 } = this.report.usage;
    this.#startedMs = performance.now();
    this.report.successes = [];
    const endpointCount = members === "all" && !isSerial ? 3 : 1;
    await sleep(delayMs);
    if (endpointCount > 1) {
      // With no read between them, a round robin gives one of these writes to the faulty member
      // before that member has detected its fault.
      for (let count = 0; count < endpointCount; count += 1) void this.#call("write");
      await sleep(periodMs / endpointCount);
    }
    while (!signal.aborted) {
      const calls = this.#commands.map((command) => this.#call(command));
      if (isSerial) await Promise.all(calls);
      await sleep(periodMs / endpointCount);
    }
  }

  /**
   * Returns the final report, given the leases that the cluster still has.
   * @type {(leaseIds: bigint[]) => Report}
   */
  finish(leaseIds) {
    this.#driver.checkRunning();
    if (this.#leaseId !== undefined && !leaseIds.includes(this.#leaseId))
      this.#fail("lease-lost", "the cluster has revoked the lease");
    return structuredClone(this.report);
  }

  /** @param {"write" | "read"} command */
  async #call(command) {
    const calledMs = performance.now();
    this.callsInFlight += 1;
    await this.#driver.call(command, this.#key).then(
      () => this.#succeed(command, performance.now() - calledMs),
      ({ message }) => this.#fail(`${command}-failed`, message),
    );
    this.callsInFlight -= 1;
  }

  /** @type {(kind: Success["kind"], tookMs: number) => void} */
  #succeed(kind, tookMs) {
    this.report.successes.push({ kind, atMs: performance.now() - this.#startedMs, tookMs });
  }

  /** @type {(kind: string, text: string) => void} */
  #fail(kind, text) {
    const atMs = Math.max(0, Math.round(performance.now() - this.#startedMs));
    this.report.failures[kind] ??= { count: 0, atMs, text };
    this.report.failures[kind].count += 1;
  }
}
