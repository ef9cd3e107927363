// Displays a migration's progress: a live status line on a terminal, plain lines otherwise, or one
// JSON document per event with `-w json`.

import type { StoreDigest } from "../../operations/mirror/compare-stores.ts";
import type { Migration, MigrationEvents } from "../../operations/mirror/migration.ts";
import type { Side } from "../../operations/mirror/retry-transient.ts";
import type { Cli } from "../context/command-run.ts";
import { type GoJson, goJson } from "../output/go-json.ts";

const redrawMs = 200;
/** Interval between progress reports when there is no terminal. */
const reportMs = 10_000;
const barWidth = 24;

export class MigrationView implements MigrationEvents {
  readonly #cli: Cli;
  readonly #isJson: boolean;
  readonly #destination: string;
  readonly #isLive: boolean;
  #migration: Migration | undefined;
  #timer: NodeJS.Timeout | undefined;
  #base: { keys: number; total: number } | undefined;
  #lag: number | undefined;
  #isCutoverRequested = false;
  #isVerifying = false;
  #hasCaughtUp = false;
  #unavailableSide: Side | undefined;
  #lastChanges = 0;
  #rate = 0;
  #lastRateMs = performance.now();

  constructor(cli: Cli, isJson: boolean, destination: readonly string[]) {
    this.#cli = cli;
    this.#isJson = isJson;
    this.#destination = destination.join(",");
    this.#isLive = !isJson && cli.io.stderr.isTTY === true;
  }

  start(migration: Migration): void {
    this.#migration = migration;
    const everyMs = this.#isLive ? redrawMs : reportMs;
    this.#timer = setInterval(() => (this.#isLive ? this.#draw() : this.#report()), everyMs);
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#clear();
  }

  /** Prints a permanent line above the status line. */
  note(text: string): void {
    this.#clear();
    if (this.#isJson) this.#event("note", { text });
    else this.#cli.note(text);
  }

  onBaseStarted(revision: number, keys: number, why: string | undefined): void {
    this.#base = { keys: 0, total: keys };
    this.#hasCaughtUp = false;
    if (this.#isJson) return this.#event("base", { revision, keys, ...(why && { why }) });
    const again = why === undefined ? "copying" : `${why}; comparing again:`;
    this.note(`${again} ${count(keys, "key")} as of revision ${revision}`);
  }

  onBaseProgress(keys: number): void {
    if (this.#base) this.#base.keys = keys;
  }

  onBaseDone(revision: number, changed: number): void {
    this.#base = undefined;
    if (this.#isJson) return this.#event("copied", { revision, changed });
    this.note(
      `initial copy complete: ${count(changed, "key")} written; following changes after revision ${revision}`,
    );
  }

  onUnavailable(side: Side, error: Error): void {
    if (this.#unavailableSide === side) return;
    this.#unavailableSide = side;
    if (this.#isJson) return this.#event("trouble", { side, error: error.message });
    this.note(`${side}: ${error.message}; retrying`);
  }

  onRecovered(side: Side): void {
    if (this.#unavailableSide !== side) return;
    this.#unavailableSide = undefined;
    if (this.#isJson) return this.#event("recovered", { side });
    this.note(`${side}: reachable again`);
  }

  onLag(sourceRevision: number, lag: number, isCutoverRequested: boolean): void {
    this.onRecovered("source");
    this.#isVerifying = false;
    const isNewRequest = isCutoverRequested && !this.#isCutoverRequested;
    this.#lag = lag;
    this.#isCutoverRequested = isCutoverRequested;
    if (isNewRequest) this.note("cutting over: stop the clients that write to the source");
    if (lag > 0 || this.#hasCaughtUp) return;
    this.#hasCaughtUp = true;
    if (this.#isJson) return this.#event("level", { revision: sourceRevision });
    const next = isCutoverRequested
      ? ""
      : "; to cut over, stop the writers, then type c and press Enter";
    this.note(`caught up with the source at revision ${sourceRevision}${next}`);
  }

  onVerifying(): void {
    this.#isVerifying = true;
    if (!this.#isJson) this.note("writes have stopped: comparing both sides");
  }

  onDone({ keys, sha256 }: StoreDigest, revision: number): void {
    this.stop();
    const leases = this.#migration?.leases ?? 0;
    if (this.#isJson) return this.#event("done", { revision, keys, sha256, leases });
    const { green } = this.#cli.colors(this.#cli.io.stdout);
    this.#cli.io.stdout.write(
      [
        `${green("Done:")} both sides hold the same ${count(keys, "key")}, SHA-256 ${sha256}`,
        `The last source revision copied is ${revision}`,
        `Point the clients at ${this.#destination} now; the source is unchanged`,
        "",
      ].join("\n"),
    );
  }

  #event(name: string, fields: { readonly [field: string]: GoJson }): void {
    this.#cli.io.stdout.write(
      `${goJson({ event: name, time: new Date().toISOString(), ...fields })}\n`,
    );
  }

  #report(): void {
    const revision = this.#migration?.revision ?? 0;
    const changes = this.#migration?.changes ?? 0;
    if (this.#isJson) {
      const { keys, total } = this.#base ?? {};
      return this.#event("progress", { revision, changes, lag: this.#lag, keys, total });
    }
    this.#cli.note(this.#line());
  }

  #draw(): void {
    const { stderr } = this.#cli.io;
    const width = stderr.columns || 80;
    stderr.write(`\r\x1b[K${this.#line().slice(0, width - 1)}`);
  }

  #line(): string {
    if (this.#unavailableSide !== undefined)
      return `waiting: the ${this.#unavailableSide} is not responding`;
    if (this.#isVerifying) return "comparing both sides ...";
    if (this.#base) {
      const { keys, total } = this.#base;
      const share = total === 0 ? 1 : Math.min(1, keys / total);
      const filled = Math.round(share * barWidth);
      const bar = "█".repeat(filled) + "░".repeat(barWidth - filled);
      return `copying ${bar} ${Math.floor(share * 100)}% ${keys.toLocaleString("en")}/${count(total, "key")}`;
    }
    const lag = this.#lag === undefined ? "" : `lag ${count(this.#lag, "revision")}, `;
    const leases = this.#migration?.leases ?? 0;
    const kept = leases > 0 ? `, ${count(leases, "lease")} kept alive` : "";
    const key = this.#isCutoverRequested ? "cutting over" : "type c and Enter to cut over";
    return `following: ${lag}${this.#changesPerSecond()} changes/s${kept} (${key})`;
  }

  #changesPerSecond(): number {
    const changes = this.#migration?.changes ?? 0;
    const now = performance.now();
    const elapsedMs = now - this.#lastRateMs;
    if (elapsedMs >= 1_000) {
      this.#rate = Math.round(((changes - this.#lastChanges) * 1_000) / elapsedMs);
      this.#lastChanges = changes;
      this.#lastRateMs = now;
    }
    return this.#rate;
  }

  #clear(): void {
    if (this.#isLive) this.#cli.io.stderr.write("\r\x1b[K");
  }
}

function count(amount: number, what: string): string {
  return `${amount.toLocaleString("en")} ${what}${amount === 1 ? "" : "s"}`;
}
