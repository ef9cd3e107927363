// Follows one request to a site, and decides whether it has failed and why.

import type { Clock } from "../../../io/time/clock.ts";
import { prefixes } from "../../shared/model/keys.ts";
import { maxRequestTextLength, type RequestRecord } from "../../shared/model/request-reports.ts";
import type { Upstream } from "./backend-pool.ts";
import { type Head, headerOf } from "./message-reader.ts";
import type { Failure } from "./request-failures.ts";
import type { Answer } from "./site-rules.ts";

/** Browsers cancel requests all the time, so a visitor who leaves sooner is not a failure. */
const minAbandonedMs = 5_000;
const visitorLeft = 499;

export class RequestTrace {
  latencyMs = 0;
  cause: string | undefined;
  /** The evidence of the app's health. Portal's own redirects and invalid requests have none. */
  verdict: "served" | "failed" | undefined;
  /** The instance that was the last to get the request. */
  instance: Upstream["instance"] | undefined;
  /** The number of body bytes that were passed on to the visitor. */
  bytes = 0;
  readonly #request: Head;
  readonly #visitor: string;
  readonly #clock: Clock;
  readonly #onEnd: (trace: RequestTrace) => void;
  readonly #startMs: number;
  #status: number | undefined;
  #hasEnded = false;

  constructor(request: Head, visitor: string, clock: Clock, onEnd: (trace: RequestTrace) => void) {
    this.#request = request;
    this.#visitor = visitor;
    this.#clock = clock;
    this.#onEnd = onEnd;
    this.#startMs = clock.now();
  }

  get target(): string {
    return this.#request.target;
  }

  /** Notes the head of the instance's response. */
  respond(status: number): void {
    this.#setStatus(status);
    this.verdict = status < 500 ? "served" : "failed";
    if (status >= 500) this.cause = `the app responded with status ${status}`;
  }

  /** Ends the trace with a response that follows from the site's settings. */
  answer({ status, headers }: Answer): void {
    // Caddy chooses the status for a static file.
    this.#setStatus(headers["Portal-Files"] ? 0 : status);
    this.end();
  }

  /** Ends the trace with a failure. A response that has begun keeps its status. */
  fail({ status, cause }: Failure): void {
    this.#setStatus(status);
    this.cause = clip(cause);
    if (status >= 500) this.verdict = "failed";
    this.end();
  }

  /** Ends the trace because the visitor has left. `wasWaiting` is false during an upload. */
  abandon(wasWaiting: boolean): void {
    this.#setStatus(visitorLeft);
    if (wasWaiting && this.latencyMs >= minAbandonedMs) {
      this.cause = `the visitor gave up waiting for ${this.instance ? "the app's response" : "an instance"}`;
      this.verdict = "failed";
    }
    this.end();
  }

  /** Records the request. Only the first call has an effect. */
  end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    if (this.verdict === "served") this.instance?.health.noteServed();
    if (this.verdict === "failed") this.instance?.health.noteFailed(this.target, this.cause ?? "");
    this.#onEnd(this);
  }

  toRecord(): RequestRecord {
    const request = this.#request;
    const [method = "", path = ""] = clip(`${request.method} ${request.target}`).split(/[ ?]/, 2);
    return {
      at: this.#clock.wallNow(),
      method,
      host: clip(headerOf(request, "host")),
      path,
      status: this.#status ?? 0,
      latencyMs: Math.round(this.latencyMs * 10) / 10,
      bytes: this.bytes,
      visitor: clip(this.#visitor),
      instance: this.instance && clip(this.instance.id.replace(prefixes.endpoints, "")),
      cause: this.cause,
    };
  }

  #setStatus(status: number): void {
    if (this.#status !== undefined) return;
    this.#status = status;
    this.latencyMs = this.#clock.now() - this.#startMs;
  }
}

/** Truncates text by copying it, because a slice would keep the whole string in memory. */
function clip(text: string): string {
  if (text.length <= maxRequestTextLength) return text;
  return Buffer.from(`${text.slice(0, maxRequestTextLength - 3)}...`, "latin1").toString("latin1");
}
