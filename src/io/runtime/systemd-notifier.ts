// Tells systemd that a service is ready, alive and stopping (sd_notify(3)). That takes a unix datagram socket, which Node
// can not open: bin/portal hands one in. Without it systemd-notify speaks for this process, and systemd believes that
// only of root, or with NotifyAccess=all.

import { writeSync } from "node:fs";
import type { Logger } from "../../base/log/logger.ts";
import { type Clock, systemClock } from "../time/clock.ts";

const maxHelperMs = 10_000;

/** Does nothing where nobody asks to be told. */
export class SystemdNotifier {
  readonly #address: string | undefined;
  readonly #descriptor: string | undefined;
  readonly #watchdogMs: number;
  readonly #log: Logger;
  readonly #clock: Clock;
  #hasWarned = false;

  /** Takes systemd's variables out of `environment`: children must not speak for this service. */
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

  /** From now on the watchdog is fed, for as long as the main thread turns. */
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
      // Its queue is full, or it is another socket by now.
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
