// Records per-call load metrics, which are sent to the client's load balancer in a trailer (gRFC
// A51).

import { OrcaLoadReport } from "../../../wire/generated/orca.ts";

export const loadTrailer = "endpoint-load-metrics-bin";

/**
 * Records the load metrics of one call. With the server option "grpc.server_call_metric_recording",
 * they are sent to the client's load balancer in a trailer.
 */
export class CallMetricRecorder {
  readonly #report = OrcaLoadReport.create();

  /** Reports an absolute cost of this call, such as the rows that it read. */
  recordRequestCostMetric(name: string, value: number): void {
    this.#report.requestCost[name] = value;
  }

  /** Reports the fraction of a named resource that is in use. */
  recordUtilizationMetric(name: string, value: number): void {
    this.#report.utilization[name] = value;
  }

  /** Reports a value whose meaning the application defines. */
  recordNamedMetric(name: string, value: number): void {
    this.#report.namedMetrics[name] = value;
  }

  /** Reports the fraction of the server's CPU capacity that is in use. */
  recordCPUUtilizationMetric(value: number): void {
    this.#report.cpuUtilization = value;
  }

  /** Reports the fraction of the server's memory that is in use. */
  recordMemoryUtilizationMetric(value: number): void {
    this.#report.memUtilization = value;
  }

  /** Reports the server's utilization by the application's own measure. */
  recordApplicationUtilizationMetric(value: number): void {
    this.#report.applicationUtilization = value;
  }

  /** Reports the number of calls that the server handles per second. */
  recordQpsMetric(value: number): void {
    this.#report.rpsFractional = value;
  }

  /** Reports the number of calls that fail per second. */
  recordEpsMetric(value: number): void {
    this.#report.eps = value;
  }

  /** Encodes the metrics as an ORCA load report. */
  serialize(): Buffer {
    return Buffer.from(OrcaLoadReport.encode(this.#report).finish());
  }
}
