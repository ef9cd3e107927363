// Tests the timing of health checks, with scripted probe results.
import { describe, expect, test } from "vitest";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { checksSchema } from "../model/worker-spec.ts";
import { Health, type HealthOptions } from "./health-monitor.ts";
import type { ActiveProbe } from "./probes.ts";

const tcp = { tcp: "127.0.0.1:1" };
const command = { command: ["live"] };

class Patient {
  readonly clock = new ManualClock();
  /** The failure that each kind of probe returns. */
  wrong: Record<string, string | undefined> = {};
  /** The kind and time of each probe that was run. */
  readonly asked: [string, number][] = [];
  readonly heard: string[] = [];
  readonly health: Health;
  /** Duration of each probe. */
  answerMs = 0;

  constructor(checks: object, options: Partial<HealthOptions> = {}) {
    const listener = {
      onReady: (isReady: boolean, why: string) => void this.#hear(isReady ? "ready" : why),
      onUnhealthy: (why: string) => void this.#hear(`restart: ${why}`),
    };
    const runProbe = async (probe: ActiveProbe): Promise<string | undefined> => {
      const kind = Object.keys(probe)[0] as string;
      this.asked.push([kind, this.clock.now()]);
      await new Promise<void>((resolve) => this.clock.setTimer(this.answerMs, resolve));
      return this.wrong[kind];
    };
    const given = { checks: checksSchema.parse(checks), isReady: false, ...options };
    const dependencies = { clock: this.clock, runProbe, random: () => 0.5 };
    this.health = new Health(given, listener, dependencies);
  }

  #hear(text: string): void {
    if (this.heard.at(-1) !== text) this.heard.push(text);
  }

  async advance(byMs: number): Promise<void> {
    for (let ms = 0; ms < byMs; ms += 50) {
      this.clock.advance(50);
      await new Promise((resolve) => setImmediate(resolve));
    }
  }
}

describe("checks", () => {
  test("run startup before readiness, and probe more often until the first success", async () => {
    const patient = new Patient({ start: { probe: command }, ready: { probe: tcp } });
    patient.wrong = { command: "not yet", tcp: "refused" };
    await patient.advance(1_000);
    expect(patient.heard).toEqual(["starting: not yet"]);
    expect(patient.asked.length).toBeGreaterThanOrEqual(3);
    expect(patient.asked.every(([kind]) => kind === "command")).toBe(true);
    patient.wrong = { tcp: "refused" };
    await patient.advance(5_000);
    expect(patient.heard.at(-1)).toBe("not ready: refused");
    patient.wrong = {};
    await patient.advance(5_000);
    expect(patient.heard.at(-1)).toBe("ready");
    const asked = patient.asked.length;
    await patient.advance(50_000);
    expect(patient.asked.length - asked).toBeLessThanOrEqual(11);
  });

  test("fail only after the configured number of consecutive failures", async () => {
    const patient = new Patient({ ready: { probe: tcp, intervalMs: 1_000, failures: 3 } });
    await patient.advance(1_000);
    patient.wrong = { tcp: "refused" };
    await patient.advance(2_000);
    expect(patient.heard).toEqual(["ready"]);
    await patient.advance(2_000);
    expect(patient.heard).toEqual(["ready", "not ready: refused"]);
    patient.wrong = {};
    await patient.advance(1_500);
    expect(patient.heard.at(-1)).toBe("ready");
  });

  test("never overlap, however long a probe takes", async () => {
    const patient = new Patient({ live: { probe: tcp, intervalMs: 100 } });
    patient.answerMs = 2_000;
    await patient.advance(10_000);
    expect(patient.asked.length).toBeLessThanOrEqual(5);
  });

  test("request one restart when liveness fails or startup times out", async () => {
    const dead = new Patient({ live: { probe: command, intervalMs: 1_000, failures: 2 } });
    dead.wrong = { command: "exited with 1" };
    await dead.advance(5_000);
    expect(dead.heard).toEqual(["ready", "restart: failed its liveness check: exited with 1"]);
    const slow = new Patient({ start: { probe: tcp }, startTimeoutMs: 3_000 });
    slow.wrong = { tcp: "refused" };
    await slow.advance(20_000);
    expect(slow.heard).toEqual([
      "starting: refused",
      "restart: did not pass its startup check within 3 s: refused",
    ]);
  });

  test("keep an adopted instance ready", async () => {
    const patient = new Patient(
      { start: { probe: command }, ready: { probe: tcp } },
      { isReady: true },
    );
    await patient.advance(10_000);
    expect(patient.heard).toEqual(["ready"]);
    expect(patient.asked.every(([kind]) => kind === "tcp")).toBe(true);
  });
});

describe("messages", () => {
  test("make the instance ready when it reports readiness", async () => {
    const patient = new Patient({ ready: { probe: { message: "ready" } } });
    await patient.advance(10_000);
    expect(patient.heard).toEqual(["has not reported readiness yet"]);
    patient.health.noteReady();
    expect(patient.heard.at(-1)).toBe("ready");
  });

  test("cause a restart when heartbeats stop after the first one", async () => {
    const patient = new Patient({});
    await patient.advance(100_000);
    for (let beat = 0; beat < 20; beat++) {
      patient.health.noteHeartbeat();
      await patient.advance(2_000);
    }
    expect(patient.heard).toEqual(["ready"]);
    await patient.advance(35_000);
    expect(patient.heard.at(-1)).toBe("restart: hung: no heartbeat for 30 s");
  });

  test("cause no restart while heartbeats keep arriving", async () => {
    const patient = new Patient({ live: { probe: { message: "ready" }, intervalMs: 5_000 } });
    patient.health.noteHeartbeat();
    // Heartbeats arrive every 10 s, within the timeout of 15 s.
    patient.clock.advance(1_000);
    for (let minute = 0; minute < 5; minute++) {
      patient.health.noteHeartbeat();
      await patient.advance(10_000);
    }
    expect(patient.heard).toEqual(["ready"]);
  });
});
