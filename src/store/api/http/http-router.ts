// Routes a member's plain HTTP requests to the health, version and metrics endpoints and the JSON
// gateway. It enforces etcd's host whitelist and CORS rules.

import type { Logger } from "../../../base/log/logger.ts";
import { RateLimitedLogger } from "../../../base/log/rate-limited-logger.ts";
import { type MetricRegistry, metricsContentType } from "../../../base/metrics/metric-registry.ts";
import { hostOf } from "../../../base/text/address.ts";
import { portalVersion } from "../../../io/portal-version.ts";
import { type Clock, systemClock } from "../../../io/time/clock.ts";
import type { HttpHandler, HttpReply, HttpRequest } from "../../../rpc/http2/http-handler.ts";
import type { CertificateReport } from "../../../wire/certificate-report.ts";
import { repairReportPath } from "../../../wire/repair-report.ts";
import type { RepairStatus } from "../../member/damage/repair-status.ts";
import type { CallAudit } from "../audit/call-audit.ts";
import { Gateway } from "../gateway/gateway.ts";
import { jsonHeaders, refusalJson } from "../gateway/gateway-status.ts";
import { registerCertificateMetrics } from "../metrics/certificate-metrics.ts";
import { registerRepairMetrics } from "../metrics/repair-metrics.ts";
import {
  type Endpoint,
  type EndpointReply,
  getOnly,
  notFound,
  reply,
  textReply,
} from "./endpoint.ts";
import { HealthEndpoints, type HealthSource } from "./health-endpoints.ts";
import { handlerOf, parseTarget, serveEndpoint } from "./serve-endpoint.ts";

export interface Versions {
  readonly server: string;
  /** The cluster version, or "not_decided" until the members have agreed on one. */
  readonly cluster: string;
  readonly storage: string;
}

export interface HttpRouterOptions {
  readonly health: HealthSource;
  readonly registry: MetricRegistry;
  readonly repairStatus: RepairStatus;
  readonly certificates?: () => readonly CertificateReport[];
  readonly memberName?: string;
  readonly versions?: () => Versions;
  /** The handler for /v3/. Without it, those paths answer 404. */
  readonly gateway?: Pick<Gateway, "handle"> | undefined;
  /**
   * Returns true if gateway requests with a common name in their client certificate must be
   * refused. The gateway would ignore that identity.
   */
  readonly refusesCommonNames?: () => boolean;
  /** Additional endpoints, by path. */
  readonly extraEndpoints?: ReadonlyMap<string, Endpoint>;
  /** Receives the requests to `auditedPaths`, and those that are refused before the gateway. */
  readonly audit?: Pick<CallAudit, "onHttp" | "state"> | undefined;
  readonly auditedPaths?: readonly string[];
  readonly log: Logger;
  /** Origins from which browsers may send requests. "*" allows all. */
  readonly corsOrigins: readonly string[];
  /** Host names that requests without TLS may use. "*" or an empty list allows all. */
  readonly hostWhitelist: readonly string[];
}

const maxLoggedHostLength = 256;

export class HttpRouter {
  /** The handler for `--listen-metrics-urls`, which serves only metrics and health. */
  readonly metrics: HttpHandler;
  readonly #options: HttpRouterOptions;
  readonly #clientEndpoints: ReadonlyMap<string, Endpoint>;
  /** In a container, these lines share their output with the audit log, which they must not displace. */
  readonly #rejections: RateLimitedLogger;

  constructor(options: HttpRouterOptions, clock: Clock = systemClock) {
    this.#rejections = new RateLimitedLogger({ maxLines: 10, periodMs: 60_000 }, clock);
    this.#options = options;
    const health = new HealthEndpoints(options.health, options.log);
    health.register(options.registry);
    const metricsEndpoint = metricsEndpointOf(options.registry);
    const metricsEndpoints = new Map([...health.endpoints(), ["/metrics", metricsEndpoint]]);
    registerRepairMetrics(options.registry, options.repairStatus);
    options.registry.labelled(
      "gauge",
      "portal_build_info",
      "Release of Portal that the member runs.",
      () => [[{ version: portalVersion }, 1]],
    );
    if (options.certificates) registerCertificateMetrics(options.registry, options.certificates);
    metricsEndpoints.set(repairReportPath, repairEndpointOf(options));
    this.metrics = handlerOf(metricsEndpoints);
    const { versions } = options;
    this.#clientEndpoints = new Map([
      ...metricsEndpoints,
      ["/version", getOnly(() => (versions ? versionReply(versions()) : notFound))],
      ...(options.extraEndpoints ?? []),
    ]);
  }

  /** The handler for the client URLs. */
  readonly client: HttpHandler = Object.assign(this.#serveClient.bind(this), {
    // Only the gateway accepts request bodies, so the listener's refusals use the gateway's JSON
    // format.
    refusal: (status: number, reason: string, { origin }: HttpRequest["headers"]) => ({
      headers: { ...this.#corsHeaders(origin), ...jsonHeaders },
      body: refusalJson(status, status === 413 ? `${reason}; see --max-request-bytes` : reason),
    }),
  });

  #serveClient(request: HttpRequest, reply: HttpReply): void | Promise<void> {
    const { gateway, log, audit, auditedPaths } = this.#options;
    const { path, query, location, isMalformed } = parseTarget(request.path);
    const isForGateway = gateway !== undefined && Gateway.owns(path);
    const isAudited = audit !== undefined && (isForGateway || auditedPaths?.includes(path));
    const refuse = (status: number, reason: string): void => {
      if (isAudited) audit.onHttp(request, path, "refused", reason);
      if (isForGateway) reply.send(status, jsonHeaders, refusalJson(status, reason));
      else send(reply, textReply(status, reason));
    };
    const authority = request.headers.host ?? request.headers[":authority"] ?? "";
    const host = hostOf(authority);
    if (!request.secure && !allows(this.#options.hostWhitelist, host)) {
      this.#rejections.log((suppressed) =>
        log.warn("rejecting HTTP request to prevent DNS rebinding attacks", {
          host: host.slice(0, maxLoggedHostLength),
          ...(suppressed > 0 && { suppressed }),
        }),
      );
      return refuse(421, unknownHostText(host));
    }
    if (isMalformed) return refuse(400, isForGateway ? "invalid URL escape" : "400 Bad Request");
    if (isForGateway && request.secure && this.#hasMisleadingName(request)) {
      return refuse(400, misleadingNameText);
    }
    const cors = this.#corsHeaders(request.headers.origin);
    if (request.method === "OPTIONS") return reply.send(200, cors, "");
    if (location !== undefined) return reply.send(307, { ...cors, location }, "");
    if (isForGateway && this.#isForbiddenOrigin(request.headers.origin, authority)) {
      return refuse(403, foreignOriginText);
    }
    if (isForGateway) return gateway.handle(path, request, reply, cors);
    if (gateway !== undefined && path === "/v3") {
      return reply.send(307, { ...cors, location: "/v3/" }, "");
    }
    return serveEndpoint(this.#clientEndpoints, path, query, request, reply, cors, (answer) => {
      const failure = answer.status === 403 ? "refused" : "failed";
      if (isAudited)
        audit.onHttp(request, path, answer.status === 200 ? "ok" : failure, answer.body);
    });
  }

  /**
   * Returns true for a cross-origin request that `--cors` does not allow. Browsers send simple
   * requests without a preflight, so such a request would take effect even though the page cannot
   * read the response.
   */
  #isForbiddenOrigin(origin: string | undefined, authority: string): boolean {
    if (origin === undefined || allows(this.#options.corsOrigins, origin)) return false;
    return origin.replace(/^https?:\/\//, "") !== authority;
  }

  #hasMisleadingName(request: HttpRequest): boolean {
    if (this.#options.refusesCommonNames?.() !== true) return false;
    const name = request.peerCertificate()?.subject?.CN;
    return name !== undefined && name.length > 0;
  }

  #corsHeaders(origin: string | undefined): Readonly<Record<string, string>> {
    const { corsOrigins } = this.#options;
    const allowed = corsOrigins.includes("*") ? "*" : origin;
    if (allowed === undefined || !allows(corsOrigins, allowed)) return {};
    return {
      "access-control-allow-methods": "POST, GET, OPTIONS, PUT, DELETE",
      "access-control-allow-origin": allowed,
      "access-control-allow-headers": "accept, content-type, authorization",
    };
  }
}

/**
 * Returns the /metrics endpoint, and counts scrapes under the names that Prometheus' promhttp
 * handler uses.
 */
function metricsEndpointOf(registry: MetricRegistry): Endpoint {
  let served = 0;
  registry.labelled(
    "counter",
    "promhttp_metric_handler_requests_total",
    "Scrapes, by HTTP status.",
    () => [
      [{ code: "200" }, served],
      [{ code: "500" }, 0],
      [{ code: "503" }, 0],
    ],
  );
  registry.gauge(
    "promhttp_metric_handler_requests_in_flight",
    "Number of scrapes in flight.",
    () => 1,
  );
  return () => {
    const text = registry.expose();
    served++;
    return reply(200, text, metricsContentType);
  };
}

function repairEndpointOf(options: HttpRouterOptions): Endpoint {
  const { repairStatus, health, memberName: name } = options;
  return getOnly(() => {
    const { damages, scrub, found, repaired } = repairStatus;
    const report = { name, isServing: !health.isStarting?.(), damages, scrub, found, repaired };
    const certificates = options.certificates?.();
    return reply(
      200,
      JSON.stringify({
        ...report,
        release: portalVersion,
        certificates,
        audit: options.audit?.state,
      }),
      "application/json",
    );
  });
}

export function versionReply({ server, cluster, storage }: Versions): EndpointReply {
  const body = JSON.stringify({ etcdserver: server, etcdcluster: cluster, storage });
  return reply(200, body, "application/json");
}

function send(reply: HttpReply, answer: EndpointReply): void {
  reply.send(answer.status, answer.headers, answer.body);
}

const misleadingNameText =
  "CommonName of client sending a request against gateway will be ignored and not used as expected";

const foreignOriginText =
  "Cross-origin request refused. To allow it, add the page's origin to --cors.\n";

function allows(list: readonly string[], value: string): boolean {
  return list.length === 0 || list.includes("*") || list.includes(value);
}

function unknownHostText(host: string): string {
  return [
    `Portal received the request, but the host name ${JSON.stringify(host)} is not allowed.`,
    "",
    "Either use TLS, or allow the name:",
    `  --host-whitelist ${host}`,
    "",
    "This guards against DNS rebinding (CVE-2018-5702).",
  ].join("\n");
}
