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

  putUtilizationMetric(name: string, value: number): void {
    this.#report.utilization[name] = value;
  }

  setAllUtilizationMetrics(metrics: Record<string, number>): void {
    this.#report.utilization = { ...metrics };
  }

  deleteUtilizationMetric(name: string): void {
    delete this.#report.utilization[name];
  }

  setCpuUtilizationMetric(value: number): void {
    this.#report.cpuUtilization = value;
  }

  deleteCpuUtilizationMetric(): void {
    this.#report.cpuUtilization = 0;
  }

  setApplicationUtilizationMetric(value: number): void {
    this.#report.applicationUtilization = value;
  }

  deleteApplicationUtilizationMetric(): void {
    this.#report.applicationUtilization = 0;
  }

  setQpsMetric(value: number): void {
    this.#report.rpsFractional = value;
  }

  deleteQpsMetric(): void {
    this.#report.rpsFractional = 0;
  }

  setEpsMetric(value: number): void {
    this.#report.eps = value;
  }

  deleteEpsMetric(): void {
    this.#report.eps = 0;
  }
}
