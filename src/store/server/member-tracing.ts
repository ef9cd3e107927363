// Assembles distributed tracing: the tracer, the span exporter and the connection to the collector.

import type { Logger } from "../../base/log/logger.ts";
import { serverVersion } from "../../base/versions.ts";
import { preciseWallClock, systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { Channel } from "../../rpc/grpc/client/channel.ts";
import { createClient } from "../../rpc/grpc/client/client.ts";
import { onlyGrpcProxy } from "../../rpc/grpc/subchannel/proxy-choice.ts";
import { TraceServiceDefinition } from "../../wire/generated/otlp.ts";
import { SpanExporter } from "../api/tracing/span-exporter.ts";
import { Tracer } from "../api/tracing/tracer.ts";
import type { TracingSettings } from "../config/resolve-settings.ts";

const sendTimeoutMs = 10_000;
/** Maximum time that `close` waits for the collector. */
const closeMs = 1000;

export interface MemberTracing {
  readonly tracer: Tracer;
  /** Sends the buffered spans if the collector is reachable, and closes the connection. */
  close(): Promise<void>;
}

export function memberTracing(
  settings: TracingSettings | undefined,
  log: Logger,
): MemberTracing | undefined {
  if (settings === undefined) return undefined;
  const { address, serviceName, instanceId, perMillion } = settings;
  const channel = new Channel(address, onlyGrpcProxy());
  const collector = createClient(TraceServiceDefinition, channel);
  const exporter = new SpanExporter(
    { serviceName, instanceId, version: serverVersion },
    {
      clock: systemClock,
      log: log.named("api/tracing"),
      send: (request) => collector.export(request, { timeoutMs: sendTimeoutMs }),
    },
  );
  const nowMs = preciseWallClock();
  const nowNanos = () => BigInt(Math.round(nowMs() * 1000)) * 1000n;
  const tracer = new Tracer({ perMillion, add: (span) => exporter.add(span), nowNanos });
  log.named("api/tracing").info("distributed tracing enabled", {
    address,
    "service-name": serviceName,
    "service-instance-id": instanceId,
    "sampling-rate": perMillion,
  });
  return {
    tracer,
    async close() {
      await Promise.race([exporter.close(), delay(systemClock, closeMs)]);
      await channel.close();
    },
  };
}
