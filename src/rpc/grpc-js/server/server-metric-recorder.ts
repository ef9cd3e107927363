// Records server-wide load metrics, and streams them periodically to load balancers that subscribe
// (gRFC A51).

import {
  OpenRcaServiceDefinition,
  OrcaLoadReport,
  type OrcaLoadReportRequest,
} from "../../../wire/generated/orca.ts";
import { definitionOf } from "../builtin-definitions.ts";
import { unlimited } from "../options.ts";
import type { ServiceHost } from "./serve.ts";
import type { ServerWritableStream } from "./surface-calls.ts";

/** Lower limit on the report interval, which clients choose. */
const minIntervalMs = 100;

/** Records server-wide load metrics and streams them to load balancers. */
export class ServerMetricRecorder {
  readonly #report = OrcaLoadReport.create();

  /**
   * Adds the ORCA service, which streams the metrics at the interval that each client requests, by
   * default 30 s.
   */
  addToServer(server: ServiceHost): void {
    server.addService(definitionOf(OpenRcaServiceDefinition), {
      streamCoreMetrics: (call: ServerWritableStream<OrcaLoadReportRequest, OrcaLoadReport>) => {
        const { seconds = 30, nanos = 0 } = call.request.reportInterval ?? {};
        const intervalMs = Math.min(
          Math.max(seconds * 1000 + nanos / 1e6, minIntervalMs),
          unlimited,
        );
        const timer = setInterval(
          () => call.writableNeedDrain || call.write(this.#report),
          intervalMs,
        );
        call.on("cancelled", () => clearInterval(timer));
      },
    });
  }

  /** Reports the fraction of a named resource that is in use. */
  putUtilizationMetric(name: string, value: number): void {
    this.#report.utilization[name] = value;
  }

  /** Replaces all named utilization metrics. */
  setAllUtilizationMetrics(metrics: Record<string, number>): void {
    this.#report.utilization = { ...metrics };
  }

  /** Removes a named resource from later reports. */
  deleteUtilizationMetric(name: string): void {
    delete this.#report.utilization[name];
  }

  /** Reports the fraction of the server's CPU capacity that is in use. */
  setCpuUtilizationMetric(value: number): void {
    this.#report.cpuUtilization = value;
  }

  /** Resets the metric to 0, which stands for no value in a report. */
  deleteCpuUtilizationMetric(): void {
    this.#report.cpuUtilization = 0;
  }

  /** Reports the server's utilization by the application's own measure. */
  setApplicationUtilizationMetric(value: number): void {
    this.#report.applicationUtilization = value;
  }

  /** Resets the metric to 0, which stands for no value in a report. */
  deleteApplicationUtilizationMetric(): void {
    this.#report.applicationUtilization = 0;
  }

  /** Reports the number of calls that the server handles per second. */
  setQpsMetric(value: number): void {
    this.#report.rpsFractional = value;
  }

  /** Resets the metric to 0, which stands for no value in a report. */
  deleteQpsMetric(): void {
    this.#report.rpsFractional = 0;
  }

  /** Reports the number of calls that fail per second. */
  setEpsMetric(value: number): void {
    this.#report.eps = value;
  }

  /** Resets the metric to 0, which stands for no value in a report. */
  deleteEpsMetric(): void {
    this.#report.eps = 0;
  }
}
