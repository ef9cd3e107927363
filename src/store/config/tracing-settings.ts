// Where traces go, and how many: the --distributed-tracing-* flags.

import { ConfigError } from "./config-error.ts";

export interface TracingSettings {
  /** host:port of a collector that takes OTLP over gRPC, without TLS. */
  readonly address: string;
  readonly serviceName: string;
  /** "" for none. */
  readonly instanceId: string;
  /** Of a million calls that nobody traces yet, so many are. */
  readonly perMillion: number;
}

const maxPerMillion = 1_000_000;

/** Undefined when tracing is off. Throws a ConfigError. */
export function tracingFrom(values: {
  readonly "enable-distributed-tracing": boolean;
  readonly "distributed-tracing-address": string;
  readonly "distributed-tracing-service-name": string;
  readonly "distributed-tracing-instance-id": string;
  readonly "distributed-tracing-sampling-rate": number;
}): TracingSettings | undefined {
  if (!values["enable-distributed-tracing"]) return undefined;
  const perMillion = values["distributed-tracing-sampling-rate"];
  if (perMillion > maxPerMillion) {
    throw new ConfigError(`tracing sampling rate must be less than ${maxPerMillion}`);
  }
  return {
    address: values["distributed-tracing-address"],
    serviceName: values["distributed-tracing-service-name"],
    instanceId: values["distributed-tracing-instance-id"],
    perMillion,
  };
}
