// Tells the operator about the repair of a log, through the member's log and its RepairStatus. A
// waiting member names the safe remedy first, and the remedies that lose data only after a long wait.

import { type Logger, silentLogger } from "../../../../base/log/logger.ts";
import { formatDuration } from "../../../../base/text/durations.ts";
import type { Member } from "../../../../wire/generated/rpc.ts";
import { formatId } from "../../../peer/peer-protocol.ts";
import type { LogDoubt, WaitStatus } from "../../../raft/doubt/doubt.ts";
import type { HarmlessCause } from "../../../raft/doubt/evidence.ts";
import { type Damage, RepairStatus } from "../../damage/repair-status.ts";
import type { MemberDependencies, MemberOptions } from "../../replica/member-options.ts";

export interface LogReporterOptions extends Pick<MemberOptions, "absentVoterTimeoutMs"> {
  /** Returns what is known of a member, so that messages can name it. */
  readonly findMember?: (id: bigint) => Member | undefined;
}

const catchingUp = "catching up with the other members";
const longWaitMs = 10 * 60_000;
const assumptions = {
  powerCut: "a power cut tore a write that was never acknowledged",
  move: "its directory was moved, and not put back from an older copy",
};

export class LogReporter {
  readonly #options: LogReporterOptions;
  readonly #logger: Logger;
  readonly #status: RepairStatus;
  readonly #clock: MemberDependencies["clock"];

  constructor(
    options: LogReporterOptions,
    dependencies: Pick<MemberDependencies, "clock" | "logger" | "repairStatus">,
  ) {
    this.#options = options;
    this.#logger = (dependencies.logger ?? silentLogger).named("repair/log");
    this.#status = dependencies.repairStatus ?? new RepairStatus();
    this.#clock = dependencies.clock;
  }

  onFound(finding: string, cause: Damage["cause"]): Damage {
    this.#logger.warn(`${cause === "move" ? "checking" : "repairing"} the log: ${finding}`);
    return this.#status.onFound("log", finding, this.#clock.wallNow(), cause);
  }

  onBeyondRepair(finding: string): void {
    this.#logger.warn(`the log may be incomplete, and no other member has a copy: ${finding}`);
  }

  onRebuilt(folder: string, lastIndex: number): void {
    const text = `rebuilt the log up to entry ${lastIndex}; any old segments are kept as *.broken`;
    this.#logger.info(text, { folder });
  }

  onRecordRewritten(folder: string): void {
    this.#logger.warn("rewrote a damaged vote record; check the disk", { folder });
    this.#status.onRepairedAtOnce("log");
  }

  /** Returns the callbacks through which the Raft core reports on the doubt. */
  onDoubt(
    cause: HarmlessCause | undefined,
  ): Pick<LogDoubt, "onWaiting" | "onGivenUp" | "onBestRemaining"> {
    const damage = this.#damage() ?? this.onFound("an earlier repair has not finished", cause);
    damage.activity = catchingUp;
    if (damage.cause !== "rejoin") damage.cause = cause;
    const startedMs = this.#clock.now();
    let hasWarned = false;
    return {
      onWaiting: (verdict) => {
        const activity = this.#describe(verdict, cause, this.#clock.now() - startedMs);
        damage.isBlocked = activity !== catchingUp;
        if (damage.isBlocked && activity !== damage.activity)
          this.#logger.warn(`this member is ${activity}`);
        damage.activity = activity;
      },
      onGivenUp: (missing) => {
        const reason = cause ? `assumes that ${assumptions[cause]}` : "accepts a loss as requested";
        const names = this.#names(missing);
        this.#logger.warn(`this member continues without ${names}, and ${reason}`);
        this.#status.assumptions++;
      },
      onBestRemaining: ({ index }) => {
        const text = `no voter has an entry after ${index}, so any later ones are taken to be unacknowledged`;
        if (!hasWarned) this.#logger.warn(text);
        hasWarned = true;
      },
    };
  }

  onWaived(lastIndex: number): void {
    this.#logger.warn(`continuing as requested, although entries after ${lastIndex} may be lost`);
    this.#status.onRepaired("log");
  }

  onRepaired(): void {
    const damage = this.#damage();
    if (damage) this.#logger.warn(`${damage.cause === "move" ? "checked" : "repaired"} the log`);
    this.#status.onRepaired("log");
  }

  #damage(): Damage | undefined {
    return this.#status.damages.find(({ kind }) => kind === "log");
  }

  #describe(verdict: WaitStatus, cause: HarmlessCause | undefined, waitedMs: number): string {
    if (verdict.kind === "lost")
      return `blocked, because entry ${verdict.index} is damaged on every member that had it. Restore a backup, or restart the damaged members with --accept-log-loss to give up the writes from there on`;
    if (verdict.kind !== "unreported") return catchingUp;
    const { absentVoterTimeoutMs: timeoutMs, findMember } = this.#options;
    const starts = verdict.missing.map((id) => {
      const url = findMember?.(id)?.peerURLs[0];
      return `${this.#names([id])}${url ? ` at ${url}` : ""}`;
    });
    const sentences = [
      `waiting for you to start ${starts.join(" and ") || "the other members"}, which may hold writes that this member lacks`,
    ];
    if (waitedMs >= longWaitMs) {
      sentences.push(
        "If that data is gone for good, restart this member once with --accept-log-loss, which gives those writes up",
      );
    } else if (cause === "powerCut" && timeoutMs && waitedMs <= timeoutMs)
      sentences.push(
        `The wait ends automatically once a majority has been up for ${formatDuration(timeoutMs)}`,
      );
    return sentences.join(". ");
  }

  #names(ids: readonly bigint[]): string {
    const name = (id: bigint) => this.#options.findMember?.(id)?.name || `member ${formatId(id)}`;
    return ids.map(name).join(" and ") || "the other members";
  }
}
