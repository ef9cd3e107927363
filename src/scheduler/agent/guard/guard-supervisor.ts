// The agent's side of the guard. It writes the deadline to the file that the guard reads, and
// starts a new guard process whenever none is running.

import { join } from "node:path";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import { silentLogger } from "../../../base/log/logger.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import type { DiskReserve } from "../../../io/disk/disk-reserve.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import { withFile } from "../../../io/disk/with-file.ts";
import { installation } from "../../../io/installation.ts";
import { platform } from "../../../io/platform/platform.ts";
import type { ProcessIdentity } from "../../../io/process/processes.ts";
import { uptimeMs } from "../../../io/time/suspend-aware-clock.ts";
import { Companion, type CompanionDependencies } from "../companion/companion.ts";
import { agentProcessFileName } from "../companion/process-identity.ts";
import { type Deadline, deadlineFileName, parseDeadline } from "../lease/deadline.ts";
import type { Guard, WorkDeadline } from "../lease/lease-watchdog.ts";

export interface GuardSupervisorDependencies extends Omit<CompanionDependencies, "log"> {
  readonly reserve?: DiskReserve;
}

/** The guard allocates very little, so its heap is kept small. */
const nodeFlags = ["--max-old-space-size=32", "--max-semi-space-size=1"];

/**
 * A shell that waits in place of the guard, and replaces itself with it when the agent has exited,
 * when ten seconds are left, or on any doubt. It needs a hundredth of the guard's memory.
 *
 * Unlike a running guard, it could fail on a machine that has no processes left. It therefore waits
 * only while the deadline names a member, which means that no other agent could take the workers over.
 */
const standbyScript = `while read -r text < "$0" && read -r now _ < /proc/uptime; do
  case $text in *'"member"'*) ;; *) break;; esac
  stop=\${text#*'"stopAtMs":'}
  [ "\${stop%%[.,]*}" -gt $((\${now%.*} * 1000 + 10000)) ] && kill -0 $PPID && sleep 2 || break
done 2>/dev/null; exec "$@"`;

export class GuardSupervisor implements Guard {
  readonly #dataFolder: string;
  readonly #dependencies: GuardSupervisorDependencies;
  /** Serializes updates, so that the most recent deadline is written last. */
  readonly #queue = new SerialQueue();
  readonly #guard: Companion<boolean>;

  constructor(dataFolder: string, dependencies: GuardSupervisorDependencies) {
    this.#dataFolder = dataFolder;
    this.#dependencies = dependencies;
    const standby = ["/bin/sh", "-c", standbyScript, this.#path(deadlineFileName)];
    const guard = [...installation.commandOf("agent/guard-process", nodeFlags), dataFolder];
    const prepare = async () => ({
      command: platform.processes === "proc" ? [...standby, ...guard] : guard,
    });
    // The guard of an earlier agent may be an older Portal, so it is replaced instead of adopted.
    const probe = () => this.#guard.isAlive();
    const names = { name: "guard", title: "the guard", dataFolder };
    this.#guard = new Companion(
      { ...names, probe, prepare },
      { ...dependencies, disk: dependencies.reserve?.disk ?? dependencies.disk, log: silentLogger },
    );
  }

  /** Notifies a running guard that an agent has started. Never rejects. */
  async announce(): Promise<void> {
    const text = `${JSON.stringify(await this.#identity())}\n`;
    const path = this.#path(agentProcessFileName);
    // An agent must be able to start on a full disk.
    await writeTextFile(this.#dependencies.disk, path, text).catch(() => undefined);
  }

  async coversOutage(): Promise<boolean> {
    const text = await readTextFile(this.#dependencies.disk, this.#path(deadlineFileName));
    const deadline = parseDeadline(text);
    return deadline?.member !== undefined && uptimeMs() < deadline.stopAtMs;
  }

  watch(deadline: WorkDeadline): Promise<void> {
    return this.#queue.run(async () => {
      await this.#write(deadline);
      await this.#guard.ensure();
    });
  }

  release(): Promise<void> {
    return this.#queue.run(() => this.#dependencies.disk.remove(this.#path(deadlineFileName)));
  }

  async #identity(): Promise<ProcessIdentity> {
    const { pid } = process;
    return { pid, startTime: (await this.#dependencies.processes.startTimeOf(pid)) ?? "" };
  }

  async #write({ stopAtMs, killAtMs, member }: WorkDeadline): Promise<void> {
    const { processes, disk, clock, reserve } = this.#dependencies;
    const toMachineMs = uptimeMs() - clock.now();
    const deadline: Deadline = {
      bootId: await processes.bootId(),
      stopAtMs: stopAtMs + toMachineMs,
      killAtMs: killAtMs + toMachineMs,
      agent: await this.#identity(),
      member,
    };
    const path = this.#path(deadlineFileName);
    const text = `${JSON.stringify(deadline)}\n`;
    try {
      await writeTextFile(disk, path, text);
    } catch {
      // A full disk has no space for a temporary file, so overwrite in place. With the old
      // deadline, the guard would kill healthy workers. Only the first deadline needs the reserve.
      await overwrite(disk, path, text).catch(() =>
        writeTextFile(reserve?.disk ?? disk, path, text),
      );
    }
  }

  #path(name: string): string {
    return join(this.#dataFolder, name);
  }
}

/**
 * Overwrites a file in place. A concurrent reader may see a mix of the old and new text, and must
 * then retry.
 */
async function overwrite(disk: Disk, path: string, text: string): Promise<void> {
  await withFile(disk, path, "read-write", async (file) => {
    const bytes = Buffer.from(text.padEnd(await file.size()));
    await file.write(bytes, 0, bytes.length, 0);
  });
}
