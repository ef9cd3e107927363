// A StatefulSet whose pods are real members in the test's process, on free loopback ports.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { markHandled } from "../../../base/async/mark-handled.ts";
import { createLogger } from "../../../base/log/logger.ts";
import { systemDisk } from "../../../io/disk/disk.ts";
import { systemClock } from "../../../io/time/clock.ts";
import type { FlagName } from "../../../store/config/flags/flag-table.ts";
import { buildServerConfig } from "../../../store/config/server-config.ts";
import type { RunningServer } from "../../../store/server/start-server.ts";
import { parseMembers } from "../../../wire/member-json.ts";
import { maxPods } from "../pod-names.ts";
import { startPod } from "../start-pod.ts";
import { FakeControlPlane } from "./fake-control-plane.ts";

interface Pod {
  readonly starting: AbortController;
  readonly server: Promise<RunningServer>;
  readonly lines: string[];
}

export class TestSet {
  /** A peer port for each possible pod, and then a client port for each. */
  static readonly portsNeeded = 2 * maxPods;
  readonly api = new FakeControlPlane();
  readonly folder: string;
  rootPasswordFile = "";
  peerHost = "127.0.0.1";
  /** If this is set, a pod that starts listens here, as if DNS had an outdated address for it. */
  movedPeerUrl: string | undefined;
  leaveTimeoutMs = Number.POSITIVE_INFINITY;
  /** Called synchronously with each line that any pod logs. */
  onLog: (line: string) => void = () => {};
  readonly #ports: readonly number[];
  readonly #pods = new Map<number, Pod>();

  private constructor(folder: string, ports: readonly number[]) {
    this.folder = folder;
    this.#ports = ports;
  }

  static async create(ports: readonly number[]): Promise<TestSet> {
    return new TestSet(await mkdtemp(join(tmpdir(), "portal-set-")), ports);
  }

  peerUrlOf(ordinal: number): string {
    return `http://${this.peerHost}:${this.#ports[ordinal]}`;
  }

  clientUrlOf(ordinal: number): string {
    return `http://127.0.0.1:${this.#ports[maxPods + ordinal]}`;
  }

  volumeOf(ordinal: number): string {
    return join(this.folder, `db-${ordinal}`);
  }

  /** Starts the pods, and resolves when all of them serve. */
  start(...ordinals: number[]): Promise<RunningServer[]> {
    return markHandled(Promise.all(ordinals.map((ordinal) => this.#start(ordinal))));
  }

  /** Stops the pods at the same time, as SIGTERM does. */
  async stop(...ordinals: number[]): Promise<void> {
    const stopOne = async (ordinal: number) => {
      const pod = this.#pods.get(ordinal);
      this.#pods.delete(ordinal);
      pod?.starting.abort();
      await (await pod?.server.catch(() => undefined))?.close();
    };
    await Promise.all(ordinals.map(stopOne));
  }

  async loseVolumes(...ordinals: number[]): Promise<void> {
    await this.stop(...ordinals);
    for (const ordinal of ordinals) await rm(this.volumeOf(ordinal), { recursive: true });
  }

  /** Returns what a pod has logged since it was last started. */
  logOf(ordinal: number): string {
    return this.#pods.get(ordinal)?.lines.join("") ?? "";
  }

  /** Returns the ids of the voters that a pod knows, by name. */
  async votersAt(ordinal: number): Promise<Record<string, bigint>> {
    const reply = await fetch(`${this.peerUrlOf(ordinal)}/members`);
    const voters = parseMembers(await reply.text()).filter((member) => !member.isLearner);
    return Object.fromEntries(voters.map(({ name, ID }) => [name, ID]));
  }

  async close(): Promise<void> {
    this.api.count = 0;
    await this.stop(...this.#pods.keys());
    await rm(this.folder, { recursive: true, force: true });
  }

  #start(own: number): Promise<RunningServer> {
    const nameOf = (ordinal: number) => `db-${ordinal}`;
    const flags: Partial<Record<FlagName, string>> = {
      name: nameOf(own),
      "data-dir": this.volumeOf(own),
      "listen-client-urls": this.clientUrlOf(own),
      "listen-peer-urls": this.movedPeerUrl ?? this.peerUrlOf(own),
      "initial-advertise-peer-urls": this.peerUrlOf(own),
      "heartbeat-interval": "20",
      "election-timeout": "200",
      "bcrypt-cost": "4",
      // The pods' own checks must suffice, and the server's would add 5 s to most changes.
      "strict-reconfig-check": "false",
    };
    const texts = new Map(Object.entries(flags) as [FlagName, string][]);
    const parsed = buildServerConfig("portal", texts).config;
    // Many pods stop without a quorum, and would wait 2 s for proposals that cannot commit.
    const member = { ...parsed.member, drainTimeoutMs: 50 };
    const config = { ...parsed, member };
    const names = { own, nameOf, peerUrlOf: (ordinal: number) => this.peerUrlOf(ordinal) };
    const lines: string[] = [];
    const write = (line: string) => {
      lines.push(line);
      this.onLog(line);
    };
    const log = createLogger({ level: "info", format: "json", write, now: () => 0 });
    const starting = new AbortController();
    const { rootPasswordFile, leaveTimeoutMs, api: controlPlane } = this;
    controlPlane.claims.add(`data-${nameOf(own)}`);
    const server = startPod(
      { config, names, rootPasswordFile, claimTemplate: "data", intervalMs: 100, leaveTimeoutMs },
      { controlPlane, disk: systemDisk, clock: systemClock, log, signal: starting.signal },
    );
    this.#pods.set(own, { starting, server, lines });
    return server;
  }
}
