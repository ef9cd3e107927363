// Reads a service config from DNS, as specified in gRFC A2. The TXT record of _grpc_config.HOST
// holds a list of choices, and the first one that matches this client is used.

import { hostname } from "node:os";
import { Status, StatusError } from "../../../base/status.ts";
import type { TextRecords } from "../../../io/dns/txt-records.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { ConfigReader } from "../service-config/config-reader.ts";
import type { ServiceConfig } from "../service-config/service-config.ts";

/** The client properties that a choice can select on. */
export interface ConfigClient {
  readonly hostName: string;
  /**
   * A random number in [0, 100) that is fixed for the resolver's lifetime. A choice with percentage
   * 10 matches values below 10.
   */
  readonly percentile: number;
}

export interface DnsServiceConfigDependencies {
  readonly clock: Clock;
  readonly random: () => number;
  readonly textRecords: TextRecords;
}

/** Maximum time that resolved addresses wait for the TXT lookup. */
const lookupTimeoutMs = 5_000;
const attribute = "grpc_config=";
/** The `clientLanguage` value for Node.js clients. */
const language = "node";

export class DnsServiceConfig {
  /**
   * The config that was read last. It is an error if the record is invalid, and undefined if no
   * choice matches this client.
   */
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

  /**
   * Looks up the record again and updates `value`. If the lookup fails or times out, `value` is
   * unchanged.
   */
  async refresh(): Promise<void> {
    const { clock, textRecords } = this.#dependencies;
    const attempt = new AbortController();
    this.#attempt = attempt;
    const timer = clock.setTimer(lookupTimeoutMs, () => attempt.abort());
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

/**
 * Returns the config of the first matching choice. Throws a StatusError INVALID_ARGUMENT if the
 * record is not a list of choices.
 */
export function chooseServiceConfig(
  records: readonly string[],
  client: ConfigClient,
): ServiceConfig | undefined {
  const record = records.find((text) => text.startsWith(attribute));
  if (record === undefined) return undefined;
  const choices = parseList(record.slice(attribute.length));
  const matching = choices.map(readChoice).find((choice) => choice.matches(client));
  return matching?.serviceConfig;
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
    // The channel validates the config when it applies it.
    serviceConfig: config?.value as ServiceConfig,
    matches: (client: ConfigClient) =>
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
    // Invalid JSON is reported by the error below.
  }
  if (Array.isArray(value)) return value;
  throw new StatusError(
    Status.INVALID_ARGUMENT,
    "Cannot use the service config in the DNS TXT record: it is not a JSON array of choices",
  );
}
