// The proxy's HTTP endpoints. /health checks the cluster, and /proxy/health checks the path through
// the proxy. /metrics returns a member's metrics, and /proxy/metrics the proxy's own.

import { errorText } from "../../base/error-text.ts";
import { type MetricRegistry, metricsContentType } from "../../base/metrics/metric-registry.ts";
import { Status, StatusError } from "../../base/status.ts";
import { RangeRequest, WatchRequest } from "../../wire/generated/rpc.ts";
import { type Endpoint, getOnly, reply, textReply } from "../api/http/endpoint.ts";
import type { Upstream } from "./upstream.ts";

export interface ProxyEndpointsDependencies {
  readonly upstream: Upstream;
  /** Returns a connection to this proxy itself, or undefined if it advertises no address. */
  readonly self: () => Upstream | undefined;
  readonly registry: MetricRegistry;
  readonly fetchMetrics: (endpoint: string) => Promise<string>;
}

const readTimeoutMs = 1_000;
const watchTimeoutMs = 3_000;

export function proxyEndpoints(
  dependencies: ProxyEndpointsDependencies,
): ReadonlyMap<string, Endpoint> {
  const { upstream, registry } = dependencies;
  return new Map<string, Endpoint>([
    ["/health", getOnly(() => health(() => read(upstream)))],
    [
      "/proxy/health",
      getOnly(() =>
        health(async () => {
          const self = dependencies.self();
          if (self === undefined) throw new Error("no connection to proxy");
          await read(self);
          await watch(self);
        }),
      ),
    ],
    ["/proxy/metrics", getOnly(() => reply(200, registry.expose(), metricsContentType))],
    ["/metrics", getOnly(() => memberMetrics(dependencies))],
  ]);
}

/**
 * Returns the metrics of the first member that responds, so that counters come from the same member
 * while it is up.
 */
async function memberMetrics({ upstream, fetchMetrics }: ProxyEndpointsDependencies) {
  const failures: string[] = [];
  for (const endpoint of upstream.endpoints) {
    try {
      return reply(200, await fetchMetrics(endpoint), metricsContentType);
    } catch (error) {
      failures.push(`${endpoint}: ${errorText(error)}`);
    }
  }
  return textReply(500, ["Cannot get the metrics of any member.", ...failures].join("\n"));
}

async function health(check: () => Promise<void>) {
  try {
    await check();
    return reply(200, JSON.stringify({ health: "true", reason: "" }), "application/json");
  } catch (error) {
    const reason = errorText(error);
    return reply(503, JSON.stringify({ health: "false", reason }), "application/json");
  }
}

/**
 * Performs a linearizable read. "Permission denied" counts as success, because it shows that the
 * cluster is responding.
 */
async function read(upstream: Upstream): Promise<void> {
  const request = RangeRequest.fromPartial({ key: Buffer.from("a") });
  const bytes = RangeRequest.encode(request).finish();
  const options = { timeoutMs: readTimeoutMs, isRead: true };
  try {
    await upstream.unary("/etcdserverpb.KV/Range", bytes, options);
  } catch (error) {
    const { code, message } = error as StatusError;
    if (error instanceof StatusError && code === Status.PERMISSION_DENIED) return;
    throw new Error(`GET ERROR:${message}`, { cause: error });
  }
}

function watch(upstream: Upstream): Promise<void> {
  return new Promise((resolve, reject) => {
    const finish = (error?: Error) => {
      timer.cancel();
      if (error === undefined) resolve();
      else reject(error);
      call.cancel();
    };
    const timer = upstream.clock.setTimer(watchTimeoutMs, () => finish(new Error("WATCH TIMEOUT")));
    const call = upstream.stream("/etcdserverpb.Watch/Watch", {
      onHeaders() {},
      onMessage: () => finish(),
      onDrain() {},
      onEnd: (_code, message) => finish(new Error(`WATCH ERROR:${message}`)),
    });
    const key = Buffer.from("a");
    const create = { requestUnion: { $case: "createRequest" as const, value: { key } } };
    const bytes = WatchRequest.encode(WatchRequest.fromPartial(create)).finish();
    call.write(bytes, 0, bytes.length);
  });
}
