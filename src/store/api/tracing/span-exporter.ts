// Sends finished spans to the collector in batches, from a bounded queue. If the collector is slow
// or unreachable, spans are dropped. Memory use stays bounded, and no call is delayed.

import { errorText } from "../../../base/error-text.ts";
import type { Logger } from "../../../base/log/logger.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { ExportTraceServiceRequest, KeyValue, Span } from "../../../wire/generated/otlp.ts";

/** These three values are the defaults of OpenTelemetry's batch span processor. */
const maxQueueSpans = 2048;
const maxBatchSpans = 512;
const delayMs = 5000;
/** Minimum interval between log lines about failed exports. */
const warningIntervalMs = 60_000;

export interface SpanExporterOptions {
  readonly serviceName: string;
  /** The `service.instance.id` attribute, or "" to omit it. */
  readonly instanceId: string;
  readonly version: string;
}

export interface SpanExporterDependencies {
  readonly clock: Pick<Clock, "now" | "setTimer">;
  readonly log: Logger;
  /** Sends a batch, and rejects if the collector does not accept it. */
  readonly send: (request: ExportTraceServiceRequest) => Promise<unknown>;
}

export class SpanExporter {
  readonly #options: SpanExporterOptions;
  readonly #dependencies: SpanExporterDependencies;
  #queue: Span[] = [];
  #timer: Timer | undefined;
  #sending: Promise<void> | undefined;
  #closed = false;
  #lastWarningMs = Number.NEGATIVE_INFINITY;
  /** Number of spans lost to a full queue or a failed export. */
  dropped = 0;
  exported = 0;

  constructor(options: SpanExporterOptions, dependencies: SpanExporterDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
  }

  add(span: Span): void {
    if (this.#closed || this.#queue.length >= maxQueueSpans) {
      this.dropped++;
      return;
    }
    this.#queue.push(span);
    if (this.#sending === undefined) this.#sendWhenDue();
  }

  /** Waits for the batch in flight and then sends at most one more. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#sending;
    if (this.#queue.length > 0) this.#start();
    await this.#sending;
  }

  #sendWhenDue(): void {
    const { clock } = this.#dependencies;
    if (this.#queue.length >= maxBatchSpans) this.#start();
    else this.#timer ??= clock.setTimer(delayMs, () => this.#start(), { unref: true });
  }

  #start(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#sending !== undefined) return;
    this.#sending = this.#send().finally(() => {
      this.#sending = undefined;
      if (!this.#closed && this.#queue.length > 0) this.#sendWhenDue();
    });
  }

  async #send(): Promise<void> {
    const spans = this.#queue.slice(0, maxBatchSpans);
    this.#queue = this.#queue.slice(maxBatchSpans);
    try {
      await this.#dependencies.send(this.#requestOf(spans));
      this.exported += spans.length;
    } catch (error) {
      this.dropped += spans.length;
      this.#warn(error);
    }
  }

  #requestOf(spans: Span[]): ExportTraceServiceRequest {
    const { serviceName, instanceId, version } = this.#options;
    const attributes = [textAttribute("service.name", serviceName)];
    if (instanceId !== "") attributes.push(textAttribute("service.instance.id", instanceId));
    const scope = { name: "portal/api/tracing", version };
    return { resourceSpans: [{ resource: { attributes }, scopeSpans: [{ scope, spans }] }] };
  }

  #warn(error: unknown): void {
    const { clock, log } = this.#dependencies;
    if (clock.now() - this.#lastWarningMs < warningIntervalMs) return;
    this.#lastWarningMs = clock.now();
    const reason = errorText(error);
    log.warn("failed to send traces to the collector", { reason, dropped: this.dropped });
  }
}

export function textAttribute(key: string, value: string): KeyValue {
  return { key, value: { value: { $case: "stringValue", value } } };
}

export function numberAttribute(key: string, value: number): KeyValue {
  return { key, value: { value: { $case: "intValue", value: BigInt(value) } } };
}
