// Notifies systemd that the service is ready, alive or stopping (sd_notify(3)). The protocol needs
// a Unix datagram socket, which Node cannot open, so bin/portal.sh passes one in. The fallback is the
// systemd-notify program, which systemd trusts only for root or with NotifyAccess=all.

import { writeSync } from "node:fs";
import type { Logger } from "../../base/log/logger.ts";
import { type Clock, systemClock } from "../time/clock.ts";

const maxHelperMs = 10_000;

/** Does nothing unless NOTIFY_SOCKET is set. */
export class SystemdNotifier {
  readonly #address: string | undefined;
  readonly #descriptor: string | undefined;
  readonly #watchdogMs: number;
  readonly #log: Logger;
  readonly #clock: Clock;
  #hasWarned = false;

  /**
   * Removes systemd's variables from `environment`, so that child processes cannot send
   * notifications for this service.
   */
  constructor(environment: Record<string, string | undefined>, log: Logger, clock = systemClock) {
    const take = (name: string) => {
      const value = environment[name];
      delete environment[name];
      return value || undefined;
    };
    this.#address = take("NOTIFY_SOCKET");
    this.#descriptor = take("PORTAL_NOTIFY_FD");
    const watchdogMs = Number(take("WATCHDOG_USEC")) / 1000;
    this.#watchdogMs = Number(take("WATCHDOG_PID") ?? process.pid) === process.pid ? watchdogMs : 0;
    this.#log = log;
    this.#clock = clock;
  }

  /**
   * Reports readiness and starts the watchdog pings, which continue for as long as the event loop
   * runs.
   */
  ready(): void {
    void this.#send("READY=1");
    if (this.#watchdogMs > 0) this.#scheduleWatchdog();
  }

  stopping(): Promise<void> {
    return this.#send("STOPPING=1");
  }

  #scheduleWatchdog(): void {
    const ping = (): void => {
      void this.#send("WATCHDOG=1");
      this.#scheduleWatchdog();
    };
    this.#clock.setTimer(this.#watchdogMs / 3, ping, { unref: true });
  }

  async #send(notice: string): Promise<void> {
    if (this.#address === undefined) return;
    try {
      if (this.#descriptor !== undefined) return void writeSync(Number(this.#descriptor), notice);
    } catch {
      // The socket's queue is full, or systemd has replaced the socket. Fall back to
      // systemd-notify.
    }
    const { execFile } = await import("node:child_process");
    const env = { PATH: `${process.env.PATH}:/usr/bin:/bin`, NOTIFY_SOCKET: this.#address };
    await new Promise<void>((resolve, reject) => {
      const options = { env, timeout: maxHelperMs };
      execFile("systemd-notify", [notice], options, (error) => (error ? reject(error) : resolve()));
    }).catch((error: unknown) => {
      if (!this.#hasWarned) this.#log.warn("failed to notify systemd", { notice, error });
      this.#hasWarned = true;
    });
  }
}
