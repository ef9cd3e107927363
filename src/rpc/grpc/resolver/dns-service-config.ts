// The service config that a service keeps in DNS beside its name, as gRPC's proposal A2 says: the TXT record of
// _grpc_config.HOST is a list of choices, and the first that fits this client counts.

import { hostname } from "node:os";
import { Status, StatusError } from "../../../base/status.ts";
import type { TextRecords } from "../../../io/dns/txt-records.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { ConfigReader } from "../client/config-reader.ts";
import type { ServiceConfig } from "../client/service-config.ts";

/** Who asks, as far as choices may depend on it. */
export interface ConfigClient {
  readonly hostName: string;
  /** From 0 to 100, and the same as long as it asks: a choice for 10 percent is for those under 10. */
  readonly percentile: number;
}

export interface DnsServiceConfigDependencies {
  readonly clock: Clock;
  readonly random: () => number;
  readonly textRecords: TextRecords;
}

/** Addresses wait for the config, but not for longer than this. */
const patienceMs = 5_000;
const attribute = "grpc_config=";
/** gRPC's name for clients that run on Node. */
const language = "node";

export class DnsServiceConfig {
  /** As last read; an error when it can not be used, undefined when there is none for this client. */
  value: ServiceConfig | StatusError | undefined;
  readonly #name: string;
  readonly #dependencies: DnsServiceConfigDependencies;
  readonly #client: ConfigClient;
  #attempt: AbortController | undefined;

  constructor(host: string, dependencies: DnsServiceConfigDependencies) {
    this.#name = `_grpc_config.${host}`;
    this.#dependencies = dependencies;
    this.#client = { hostName: hostname(), percentile: dependencies.random() * 100 };
  }

  /** Asks again. Resolves when `value` is new, or stays what it was since nobody answers. */
  async refresh(): Promise<void> {
    const { clock, textRecords } = this.#dependencies;
    const attempt = new AbortController();
    this.#attempt = attempt;
    const timer = clock.setTimer(patienceMs, () => attempt.abort());
    try {
      const records = await textRecords.textsOf(this.#name, attempt.signal);
      this.value = chooseServiceConfig(records, this.#client);
    } catch (error) {
      if (error instanceof StatusError) this.value = error;
    } finally {
      timer.cancel();
    }
  }

  close(): void {
    this.#attempt?.abort();
  }
}

/** Throws a StatusError INVALID_ARGUMENT when the record is no list of choices. */
export function chooseServiceConfig(
  records: readonly string[],
  client: ConfigClient,
): ServiceConfig | undefined {
  const record = records.find((text) => text.startsWith(attribute));
  if (record === undefined) return undefined;
  const choices = parseList(record.slice(attribute.length));
  const fitting = choices.map(readChoice).find((choice) => choice.fits(client));
  return fitting?.serviceConfig;
}

function readChoice(value: unknown, index: number) {
  const choice = new ConfigReader(value, `choice ${index + 1}`);
  const languages = choice.values("clientLanguage");
  const hostNames = choice.values("clientHostName");
  const percentage =
    choice.value.percentage === undefined ? 100 : choice.number("percentage", 0, 100);
  const config = choice.object("serviceConfig");
  if (config === undefined) choice.fail("serviceConfig", "is missing");
  return {
    // What is wrong in it is found where it is used.
    serviceConfig: config?.value as ServiceConfig,
    fits: (client: ConfigClient) =>
      (languages.length === 0 || languages.some((one) => String(one).toLowerCase() === language)) &&
      (hostNames.length === 0 || hostNames.includes(client.hostName)) &&
      client.percentile < percentage,
  };
}

function parseList(text: string): readonly unknown[] {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    // Told below.
  }
  if (Array.isArray(value)) return value;
  throw new StatusError(
    Status.INVALID_ARGUMENT,
    "Cannot use the service config of the name's TXT record: it is no JSON list of choices",
  );
}
