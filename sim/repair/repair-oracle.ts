// Decides what a simulated cluster owes after damage to its files, and whether a member is whole
// again. It judges at the moment of the damage, so a repair that destroys the last copy of an entry
// cannot excuse itself.

import { type Message, MessageType } from "../../src/store/raft/message.ts";
import type { Violation } from "../checkers/history.ts";
import type { EventLog } from "../event-log.ts";
import type { Machine } from "../machine.ts";
import { CopyLedger, type Holdings, isWithin, type Outlook } from "./copy-ledger.ts";
import { type FileDamage, filesOn, isAt, withDamage } from "./file-damage.ts";
import { canRebuild, readOpenable } from "./read-database.ts";
import { memberFolder, readHoldings, segmentPaths, votePath, walFolder } from "./read-holdings.ts";

export interface OracleWorld {
  readonly eventLog: EventLog;
  readonly machines: readonly Machine[];
  /** Returns the voters whose removal has not been requested. */
  voters(): readonly bigint[];
}

export class RepairOracle {
  readonly ledger = new CopyLedger();
  readonly badVoteRecords = new UntilReopened();
  readonly #world: OracleWorld;
  /** The most lenient outlook that the damage in this run may lead to. */
  readonly #limit: Outlook;
  /** The members that were rolled back without a sign and have not caught up, with what they had. */
  readonly #unaware = new Map<bigint, { readonly term: number; readonly index: number }>();
  /** The members that may be appending to a segment which no longer has a name. */
  readonly #unlinked = new UntilReopened();
  readonly #copied = new UntilReopened();
  /** The members whose log was damaged, and which may not have read it since. */
  readonly #unreadLogs = new UntilReopened();
  readonly #damagedLogs = new Set<Machine>();
  #hasDamagedDatabase = false;

  constructor(world: OracleWorld, limit: Outlook) {
    this.#world = world;
    this.#limit = limit;
  }

  noteMessage(message: Message): void {
    this.ledger.noteMessage(message);
    const { type, from, term, index, reject } = message;
    const had = this.#unaware.get(from);
    if (had === undefined || reject) return;
    const isAck = type === MessageType.appResp && index > 0;
    if (isAck && term >= had.term && index >= had.index) this.#unaware.delete(from);
    const isVote = type === MessageType.vote || type === MessageType.voteResp;
    if (isVote || (isAck && term < had.term)) this.#lowerTo("mayDiverge");
  }

  /** Returns false if the damage exceeds the run's limit. Otherwise the caller must apply it. */
  admit(machine: Machine, damage: FileDamage, rejoins: boolean): boolean {
    const { path, method, edit, backup } = damage;
    for (const { memberId, disk } of this.#world.machines)
      this.ledger.noteHoldings(memberId, readHoldings(filesOn(disk, "visible")));
    const files = filesOn(machine.disk, "visible");
    const isLog = isAt(path, walFolder) || isAt(walFolder, path);
    // Only the vote record reveals a copy, so damage to it hides one.
    const hidesCopy =
      path === votePath ? this.#copied.has(machine) : backup && this.badVoteRecords.has(machine);
    const isUnseen = isLog && (method === "revert" || hidesCopy) && !rejoins;
    const unlinks = !edit && machine.state !== "down" && path === segmentPaths(files).at(-1);
    // Two such members would acknowledge future writes of which no disk has a copy.
    if (unlinks && this.#world.machines.some((one) => this.#unlinked.has(one))) return false;
    // A cluster that began with one voter has entries that no second member has ever held.
    const alone = isLog || backup ? "mayDiverge" : "mayWait";
    const outlook = this.#world.machines.length > 2 ? this.#judge(machine, damage) : alone;
    if (!isWithin(isUnseen ? "mayDiverge" : outlook, this.#limit)) return false;
    this.#lowerTo(outlook);
    this.#hasDamagedDatabase ||= !isAt(path, walFolder);
    if (isLog) this.#unreadLogs.add(machine);
    if (isLog) this.#damagedLogs.add(machine);
    if (unlinks) this.#unlinked.add(machine);
    if (isUnseen) this.#unaware.set(machine.memberId, this.ledger.frontier);
    if (path === votePath) this.badVoteRecords.add(machine);
    if (isLog && backup) this.#copied.add(machine);
    return true;
  }

  /**
   * Notes that a member has assumed a power cut or a move. That is always right, unless damage has
   * left the same evidence.
   */
  noteAssumption(machine: Machine): void {
    if (this.#damagedLogs.has(machine)) this.#lowerTo("mayDiverge");
  }

  /** Returns false if damage keeps the member from starting, or may have cost it a promise. */
  isFit(machine: Machine): boolean {
    const files = filesOn(machine.disk, "visible");
    const isMarked = files.has(`${memberFolder}/db.damaged`) && machine.state === "down";
    const canOpen = readOpenable(files) !== undefined && !isMarked;
    const hasPromises =
      !this.#damagedLogs.has(machine) ||
      !(
        this.#unreadLogs.has(machine) ||
        this.isInDoubt(machine) ||
        this.#unaware.has(machine.memberId)
      );
    return canOpen && hasPromises && !machine.rejoins;
  }

  isInDoubt({ disk }: Machine): boolean {
    return disk.files("visible").some(({ path }) => path.startsWith(`${walFolder}/doubt-`));
  }

  /**
   * Returns true for a member in doubt that has never held a leader's entry. A founder that was cut
   * off from its first start on cannot tell itself from a member that was wiped.
   */
  isUnconfirmedFounder(machine: Machine): boolean {
    const { entries } = readHoldings(filesOn(machine.disk, "visible"));
    const terms = [...entries.values()].map(({ term }) => term);
    return this.isInDoubt(machine) && terms.length > 0 && terms.every((term) => term === 1);
  }

  /** Returns true if these machines alone have everything that the cluster needs to heal. */
  canHeal(machines: readonly Machine[]): boolean {
    return this.ledger.outlook === "heals" && this.ledger.judge(holdingsOf(machines)) === "heals";
  }

  excuses(violation: Violation): boolean {
    // A member that has not yet noticed the damage to its database discards the log that it covers.
    // The last copy of an entry can therefore vanish later, which excuses waiting but not loss.
    if (violation.property === "progress" && this.#hasDamagedDatabase && this.#judge() !== "heals")
      this.#lowerTo("mayWait");
    if (this.ledger.excuses(violation)) return true;
    for (const machine of this.#world.machines)
      this.#world.eventLog.note("oracle", () => describeDisk(machine));
    return false;
  }

  /** Says why a running member is not whole, or returns an empty string. */
  findDamage(machine: Machine): string {
    const { name, disk, replica, repairStatus } = machine;
    const [damage] = repairStatus.damages;
    if (damage) return `${name} is still repairing: ${damage.finding} (${damage.activity})`;
    if (this.isInDoubt(machine)) return `${name} is still in doubt`;
    const { databaseIndex, entries } = readHoldings(filesOn(disk, "visible"));
    if (databaseIndex === undefined) return `${name} has not noticed that its database is damaged`;
    for (let index = databaseIndex + 1; index <= (replica?.appliedIndex ?? 0); index++)
      if (!entries.has(index)) return `${name} has not noticed that its WAL lacks entry ${index}`;
    return "";
  }

  #judge(damaged?: Machine, damage?: FileDamage): Outlook {
    const ids = this.#world.voters();
    const voters = this.#world.machines.filter(({ memberId }) => ids.includes(memberId));
    return this.ledger.judge(holdingsOf(voters, damaged, damage));
  }

  #lowerTo(outlook: Outlook): void {
    if (isWithin(outlook, this.ledger.outlook)) return;
    this.ledger.lowerTo(outlook);
    this.#world.eventLog.note("oracle", () => `the outlook is now ${outlook}`);
  }
}

/** A set that a machine leaves once its member has read its files again. */
class UntilReopened {
  readonly #openings = new Map<Machine, number>();

  add(machine: Machine): void {
    // A member that is opening may have read them already.
    const isOpening = machine.state !== "down" && machine.replica === undefined;
    this.#openings.set(machine, machine.openings + (isOpening ? 1 : 0));
  }

  has(machine: Machine): boolean {
    return machine.openings <= (this.#openings.get(machine) ?? -1);
  }
}

/** Returns what each machine holds whether or not it loses power, after `damage` to one of them. */
function holdingsOf(
  machines: readonly Machine[],
  damaged?: Machine,
  damage?: FileDamage,
): Holdings[] {
  const read = (view: "visible" | "durable"): Holdings[] => {
    const disks = machines.map((one) =>
      one === damaged && damage
        ? withDamage(filesOn(one.disk, view), damage)
        : filesOn(one.disk, view),
    );
    const holdings = disks.map((files) => readHoldings(files));
    if (holdings.some(({ databaseIndex }) => databaseIndex)) return holdings;
    const databases = disks.map(readOpenable);
    return disks.map((files, at) => {
      const own = databases[at];
      const peers = databases.flatMap((one) => (one === own ? [] : (one ?? [])));
      return readHoldings(files, own && canRebuild(own, peers) ? own.index : undefined);
    });
  };
  const visible = read("visible");
  return read("durable").map((durable, at) => ({
    ...durable,
    // An empty database cannot be a donor.
    databaseIndex: (visible[at]?.databaseIndex && durable.databaseIndex) || undefined,
  }));
}

function describeDisk(machine: Machine): string {
  const { databaseIndex = "none", entries, term, commit } = holdingsOf([machine])[0] as Holdings;
  const runs = [...entries]
    .sort(([a], [b]) => a - b)
    .map(([index, entry]) => {
      const start = entries.get(index - 1)?.term === entry.term ? "" : ` ${index}..`;
      return entries.get(index + 1)?.term === entry.term ? start : `${start}${index}/${entry.term}`;
    });
  const doubts = machine.disk.files("visible").flatMap(({ path }) => /doubt-.*/.exec(path) ?? []);
  return `${machine.name} has database ${databaseIndex}, term ${term}, commit ${commit}, entries${runs.join("")} ${doubts.join(" ")}`;
}
