// Tests the timing of health checks, with scripted probe results.
import { describe, expect, test } from "vitest";
import { ManualClock } from "../../../../io/testing/manual-clock.ts";
import { checksSchema } from "../../../shared/model/supervision.ts";
import { HealthMonitor, type HealthMonitorOptions } from "./health-monitor.ts";
import type { ActiveProbe } from "./probes.ts";

const tcp = { tcp: "127.0.0.1:1" };
const command = { command: ["live"] };

class Fixture {
  readonly clock = new ManualClock();
  /** The failure that each kind of probe returns. */
  failures: Record<string, string | undefined> = {};
  /** The kind and time of each probe that was run. */
  readonly probed: [string, number][] = [];
  readonly reports: string[] = [];
  readonly health: HealthMonitor;
  /** Duration of each probe. */
  probeMs = 0;

  constructor(checks: object, options: Partial<HealthMonitorOptions> = {}) {
    const listener = {
      onReady: (isReady: boolean, why: string, isUnconfirmed?: boolean) => {
        const readiness = isUnconfirmed ? "unconfirmed" : "ready";
        this.#record(isReady ? readiness : why);
      },
      onUnhealthy: (why: string) => void this.#record(`restart: ${why}`),
    };
    const runProbe = async (probe: ActiveProbe): Promise<string | undefined> => {
      const kind = Object.keys(probe)[0] as string;
      this.probed.push([kind, this.clock.now()]);
      await new Promise<void>((resolve) => this.clock.setTimer(this.probeMs, resolve));
      return this.failures[kind];
    };
    const settings = { checks: checksSchema.parse(checks), isReady: false, ...options };
    const dependencies = { clock: this.clock, runProbe, random: () => 0.5 };
    this.health = new HealthMonitor(settings, listener, dependencies);
  }

  #record(text: string): void {
    if (this.reports.at(-1) !== text) this.reports.push(text);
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
    const fixture = new Fixture({ start: { probe: command }, ready: { probe: tcp } });
    fixture.failures = { command: "not yet", tcp: "refused" };
    await fixture.advance(1_000);
    expect(fixture.reports).toEqual(["starting: not yet"]);
    expect(fixture.probed.length).toBeGreaterThanOrEqual(3);
    expect(fixture.probed.every(([kind]) => kind === "command")).toBe(true);
    fixture.failures = { tcp: "refused" };
    await fixture.advance(5_000);
    expect(fixture.reports.at(-1)).toBe("not ready: refused");
    fixture.failures = {};
    await fixture.advance(5_000);
    expect(fixture.reports.at(-1)).toBe("ready");
    const probed = fixture.probed.length;
    await fixture.advance(50_000);
    expect(fixture.probed.length - probed).toBeLessThanOrEqual(11);
  });

  test("confirm readiness only after an unbroken series of passed probes", async () => {
    const fixture = new Fixture({ ready: { probe: tcp } }, { confirmMs: 4_000 });
    await fixture.advance(500);
    fixture.failures = { tcp: "refused" };
    await fixture.advance(1_500);
    fixture.failures = {};
    await fixture.advance(7_000);
    expect(fixture.reports).toEqual(["unconfirmed"]);
    await fixture.advance(3_000);
    expect(fixture.reports).toEqual(["unconfirmed", "ready"]);
  });

  test("fail only after the configured number of consecutive failures", async () => {
    const fixture = new Fixture({ ready: { probe: tcp, intervalMs: 1_000, failures: 3 } });
    await fixture.advance(1_000);
    fixture.failures = { tcp: "refused" };
    await fixture.advance(2_000);
    expect(fixture.reports).toEqual(["ready"]);
    await fixture.advance(2_000);
    expect(fixture.reports).toEqual(["ready", "not ready: refused"]);
    fixture.failures = {};
    await fixture.advance(1_500);
    expect(fixture.reports.at(-1)).toBe("ready");
  });

  test("never overlap, however long a probe takes", async () => {
    const fixture = new Fixture({ live: { probe: tcp, intervalMs: 100 } });
    fixture.probeMs = 2_000;
    await fixture.advance(10_000);
    expect(fixture.probed.length).toBeLessThanOrEqual(5);
  });

  test("request one restart when liveness fails or startup times out", async () => {
    const dead = new Fixture({ live: { probe: command, intervalMs: 1_000, failures: 2 } });
    dead.failures = { command: "exited with 1" };
    await dead.advance(5_000);
    expect(dead.reports).toEqual(["ready", "restart: failed its liveness check: exited with 1"]);
    const slow = new Fixture({ start: { probe: tcp }, startTimeoutMs: 3_000 });
    slow.failures = { tcp: "refused" };
    await slow.advance(20_000);
    expect(slow.reports).toEqual([
      "starting: refused",
      "restart: did not pass its startup check within 3 s: refused",
    ]);
  });

  test("keep an adopted instance ready", async () => {
    const fixture = new Fixture(
      { start: { probe: command }, ready: { probe: tcp } },
      { isReady: true },
    );
    await fixture.advance(10_000);
    expect(fixture.reports).toEqual(["ready"]);
    expect(fixture.probed.every(([kind]) => kind === "tcp")).toBe(true);
  });
});

describe("messages", () => {
  test("make the instance ready when it reports readiness", async () => {
    const fixture = new Fixture({ ready: { probe: { message: "ready" } } });
    await fixture.advance(10_000);
    expect(fixture.reports).toEqual(["has not reported readiness yet"]);
    fixture.health.noteReady();
    expect(fixture.reports.at(-1)).toBe("ready");
  });

  test("cause a restart when heartbeats stop after the first one", async () => {
    const fixture = new Fixture({});
    await fixture.advance(100_000);
    for (let beat = 0; beat < 20; beat++) {
      fixture.health.noteHeartbeat();
      await fixture.advance(2_000);
    }
    expect(fixture.reports).toEqual(["ready"]);
    await fixture.advance(35_000);
    expect(fixture.reports.at(-1)).toBe("restart: hung: no heartbeat for 30 s");
  });

  test("cause no restart while heartbeats keep arriving", async () => {
    const fixture = new Fixture({ live: { probe: { message: "ready" }, intervalMs: 5_000 } });
    fixture.health.noteHeartbeat();
    // Heartbeats arrive every 10 s, within the timeout of 15 s.
    fixture.clock.advance(1_000);
    for (let minute = 0; minute < 5; minute++) {
      fixture.health.noteHeartbeat();
      await fixture.advance(10_000);
    }
    expect(fixture.reports).toEqual(["ready"]);
  });
});
