// Records per-call load metrics, which are sent to the client's load balancer in a trailer (gRFC
// A51).

import { OrcaLoadReport } from "../../../wire/generated/orca.ts";

export const loadTrailer = "endpoint-load-metrics-bin";

export class CallMetricRecorder {
  readonly #report = OrcaLoadReport.create();

  recordRequestCostMetric(name: string, value: number): void {
    this.#report.requestCost[name] = value;
  }

  recordUtilizationMetric(name: string, value: number): void {
    this.#report.utilization[name] = value;
  }

  recordNamedMetric(name: string, value: number): void {
    this.#report.namedMetrics[name] = value;
  }

  recordCPUUtilizationMetric(value: number): void {
    this.#report.cpuUtilization = value;
  }

  recordMemoryUtilizationMetric(value: number): void {
    this.#report.memUtilization = value;
  }

  recordApplicationUtilizationMetric(value: number): void {
    this.#report.applicationUtilization = value;
  }

  recordQpsMetric(value: number): void {
    this.#report.rpsFractional = value;
  }

  recordEpsMetric(value: number): void {
    this.#report.eps = value;
  }

  serialize(): Buffer {
    return Buffer.from(OrcaLoadReport.encode(this.#report).finish());
  }
}
