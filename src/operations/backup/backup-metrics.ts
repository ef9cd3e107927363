// Serves the Prometheus metrics of `portal backup --every`.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { errorText } from "../../base/error-text.ts";
import { MetricRegistry, metricsContentType } from "../../base/metrics/metric-registry.ts";
import { OperationError } from "../../base/operation-error.ts";
import { formatAddress, type HostPort } from "../../base/text/address.ts";
import { addressToBind } from "../../io/dns/host-names.ts";
import { bindHost } from "../../store/config/bind-host.ts";

export interface LastBackup {
  /** The backups hold every write before this time, which is on this machine's clock. */
  readonly timeMs: number;
  readonly revision: number;
  /** Whether a majority of the members has confirmed the chain that ends with this backup. */
  readonly isConfirmed?: boolean | undefined;
}

export interface BackupStatus {
  readonly last: LastBackup | undefined;
  readonly failures: number;
  readonly historyGaps: number;
  readonly testFailures: number;
  /** The time of the last restore test that passed, or 0. */
  readonly testedMs: number;
}

export function backupMetrics(status: () => BackupStatus): MetricRegistry {
  const registry = new MetricRegistry();
  registry.gauge(
    "portal_backup_age_seconds",
    "Age of the last good backup, or +Inf if there is none. A run that finds the store unchanged resets it.",
    () => Math.max(0, Date.now() - (status().last?.timeMs ?? Number.NEGATIVE_INFINITY)) / 1_000,
  );
  registry.gauge(
    "portal_backup_last_success_timestamp_seconds",
    "Unix time of the last good backup, or 0 if there is none.",
    () => (status().last?.timeMs ?? 0) / 1_000,
  );
  registry.gauge(
    "portal_backup_revision",
    "The store's revision in the last good backup.",
    () => status().last?.revision ?? 0,
  );
  registry.gauge(
    "portal_backup_confirmed",
    "1 if a majority of the members has confirmed the data in the current chain, and otherwise 0.",
    () => Number(status().last?.isConfirmed === true),
  );
  registry.counter(
    "portal_backup_failures_total",
    "Number of runs in which the backup or the deletion of expired backups failed.",
    () => status().failures,
  );
  registry.counter(
    "portal_backup_history_gaps_total",
    "Number of runs that needed a full backup, because the changes since the last one were compacted.",
    () => status().historyGaps,
  );
  registry.gauge(
    "portal_backup_restore_test_last_success_timestamp_seconds",
    "Unix time of the last restore test that passed, or 0 if none has since the command started.",
    () => status().testedMs / 1_000,
  );
  registry.counter(
    "portal_backup_restore_test_failures_total",
    "Number of restore tests that failed.",
    () => status().testFailures,
  );
  return registry;
}

/** Serves /metrics with the text that `expose` resolves to, and /livez. */
export async function serveMetrics(
  address: HostPort,
  expose: () => Promise<string>,
): Promise<Disposable & { readonly url: string }> {
  const server = createServer(async (request, response) => {
    const [path] = (request.url ?? "").split("?");
    if (path === "/livez") return void response.end("ok\n");
    if (path !== "/metrics") return void response.writeHead(404).end("see /metrics\n");
    response.setHeader("content-type", metricsContentType).end(await expose());
  });
  try {
    // 0.0.0.0 also binds IPv6, as it does for a member, because some pods have no IPv4 address.
    await bindHost(address, async ({ host, port }) => {
      await once(server.listen({ host: await addressToBind(host), port }), "listening");
    });
  } catch (error) {
    const message = `cannot serve metrics: ${errorText(error)}`;
    throw new OperationError(message, "choose another address for --listen-metrics");
  }
  const bound = server.address() as AddressInfo;
  return {
    url: `http://${formatAddress(bound.address, bound.port)}/metrics`,
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  };
}
