import { describe, expect, it, onTestFinished } from "vitest";
import { OrcaLoadReport } from "../../../wire/generated/orca.ts";
import type { Balancer, PickedCall } from "../../grpc/balancer/balancer.ts";
import type { Subchannel } from "../../grpc/subchannel/subchannel.ts";
import * as layer from "../exports.ts";
import { callUnary, dial, libraries, start } from "../testing/libraries.ts";
import { reportLoad } from "./load-weights.ts";
import { balancers } from "./policies.ts";

const child_policy = [{ round_robin: {} }];

/** Runs a policy over ready subchannels, with a clock that the test advances. */
function simulate(name: string, config: Record<string, unknown>, count: number) {
  let nowMs = 0;
  const subchannels = Array.from(
    { length: count },
    (_, id) =>
      ({
        id,
        state: "READY",
        isUsable: true,
        callsSucceeded: 0,
        callsFailed: 0,
        connect() {},
      }) as Subchannel,
  );
  const clock = { now: () => nowMs } as never;
  const balancer = balancers[name]?.(config, { clock, random: () => 0.5 }) as Balancer;
  balancer.update(subchannels);
  balancer.connect();
  /** Waits, makes 60 calls, and returns how many each subchannel got. */
  return (waitMs: number, onCall: (subchannel: Subchannel) => void): number[] => {
    nowMs += waitMs;
    const counts = subchannels.map(() => 0);
    for (let call = 0; call < 60; call++) {
      const picked = balancer.pick({} as PickedCall) as Subchannel;
      counts[picked.id] = (counts[picked.id] as number) + 1;
      onCall(picked);
    }
    return counts;
  };
}

const failing =
  (...ids: number[]) =>
  (one: Subchannel) =>
    void (ids.includes(one.id) ? one.callsFailed++ : one.callsSucceeded++);

describe("outlier_detection", () => {
  const rule = { minimum_hosts: 2, request_volume: 5 };
  const timing = { interval: "1s", base_ejection_time: { seconds: 1, nanos: 5e8 }, child_policy };

  it.each([
    { failure_percentage_ejection: rule },
    { success_rate_ejection: { ...rule, stdev_factor: 1_000 } },
  ])("ejects a failing endpoint for longer each time with %j", (config) => {
    const run = simulate("outlier_detection", { ...timing, ...config }, 3);
    const firstCounts = [0, 1, 1, 1, 1, 1, 1, 1, 1].map(
      (seconds) => run(seconds * 1_000, failing(0))[0],
    );
    expect(firstCounts).toEqual([20, 0, 0, 20, 0, 0, 0, 0, 20]);
  });

  it.each([
    ["keeps to the maximum percentage", { max_ejection_percent: 30 }, {}, [0, 30, 30]],
    ["uses all endpoints if all are ejected", { max_ejection_percent: 100 }, {}, [20, 20, 20]],
    ["needs enough calls", {}, { request_volume: 21 }, [20, 20, 20]],
    ["needs enough endpoints", {}, { minimum_hosts: 4 }, [20, 20, 20]],
    ["applies the enforcement percentage", {}, { enforcement_percentage: 40 }, [20, 20, 20]],
  ])("%s", (_, config, changes, expected) => {
    const run = simulate(
      "outlier_detection",
      { ...timing, ...config, failure_percentage_ejection: { ...rule, ...changes } },
      3,
    );
    run(0, failing(0, 1, 2));
    expect(run(1_000, failing())).toEqual(expected);
  });
});

describe("weighted_round_robin", () => {
  it("follows the load reports between the blackout and their expiration", () => {
    const run = simulate(
      "weighted_round_robin",
      { blackout_period: "2s", weight_expiration_period: "5s" },
      3,
    );
    // The weights are 30, 10 including the penalty for errors, and the mean for a malformed report.
    const reports = [
      { rpsFractional: 3, applicationUtilization: 0.1 },
      { rpsFractional: 10, cpuUtilization: 0.5, eps: 5 },
    ];
    const report = (one: Subchannel) => {
      const load = reports[one.id];
      const bytes = load ? OrcaLoadReport.encode(OrcaLoadReport.fromPartial(load)).finish() : [9];
      reportLoad(one, ["endpoint-load-metrics-bin", Buffer.from(bytes).toString("base64")]);
    };
    const near = (...counts: number[]) => counts.map((count) => expect.closeTo(count, -0.5));
    expect(run(0, report)).toEqual(near(20, 20, 20));
    expect(run(1_000, report)).toEqual(near(20, 20, 20));
    expect(run(1_000, report)).toEqual(near(30, 10, 20));
    expect(run(5_000, () => {})).toEqual(near(20, 20, 20));
  });
});

describe.each(libraries)("a channel of %s", (_, grpc) => {
  /** Starts a good server, and a bad one that is overloaded and fails. Returns a counter of failures. */
  async function dialGoodAndBad(...loadBalancingConfig: object[]) {
    const addresses = [];
    for (const isBad of [false, true]) {
      const one: layer.handleUnaryCall<unknown, unknown> = (call, callback) => {
        call.getMetricsRecorder().recordQpsMetric(1);
        call.getMetricsRecorder().recordApplicationUtilizationMetric(isBad ? 1 : 0.001);
        callback(isBad ? { code: 13 } : null, "good");
      };
      addresses.push(
        (await start(grpc, { one }, { "grpc.server_call_metric_recording": 1 })).address,
      );
    }
    const client = dial(grpc, `ipv4:${addresses}`, {
      "grpc.service_config": JSON.stringify({ loadBalancingConfig }),
    });
    return async () =>
      (await Promise.all([1, 2, 3, 4].map((request) => callUnary(client, request)))).filter(
        (result) => result !== "good",
      ).length;
  }

  const polling = { interval: 1 };

  it.each([
    // grpc-js may never try an endpoint that connects after another has reported its load.
    ...(grpc === layer
      ? [{ weighted_round_robin: { blackout_period: "0s", weight_update_period: "0.1s" } }]
      : []),
    {
      outlier_detection: {
        interval: { seconds: 0, nanos: 1e8 },
        failure_percentage_ejection: { minimum_hosts: 1, request_volume: 1 },
        child_policy,
      },
    },
  ])("avoids a bad server with %j", async (policy) => {
    const countFailures = await dialGoodAndBad(policy);
    await expect.poll(countFailures, polling).toBeGreaterThan(0);
    await expect.poll(countFailures, polling).toBe(0);
  });

  it("skips a policy whose config is invalid", async () => {
    grpc.setLogger({ error() {} });
    onTestFinished(() => grpc.setLogger(console));
    const invalid = { outlier_detection: { max_ejection_percent: 101, child_policy } };
    await expect.poll(await dialGoodAndBad(invalid, { round_robin: {} }), polling).toBe(2);
  });
});
