// The faults of the disk soak. Each round starts on a whole cluster, and stays within the promise of
// docs/internals/repair.md: it damages at most one stopped member's log, and it damages all databases only
// in different values. Power cuts, hung disks and partitions destroy nothing durable, so they can hit any
// members.
import assert from "node:assert/strict";
import { cpSync, renameSync, rmSync, statSync } from "node:fs";
import { join, relative } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { flipBit, spotIn, spotsOfValues, sstablesOf, zeroWalTail } from "../support/damage.mjs";
import { cutPower } from "../support/loop-disk.mjs";
import { flush, readRepairs, revealDamage } from "../support/repair.mjs";
import { retry, until } from "../support/until.mjs";

/** How long a round waits for a repair to begin. A flush or a compaction may erase the damage. */
const discoveryMs = 5_000;
/** A leader records an absent voter within two election timeouts. */
const absenceMs = 3_000;
/** Matches the large values of `RecordedLoad`, each of which fills a block. */
const largeValue = /c\d+\.\d+\*\d{5,};/g;

export class DiskFaults {
  /** How often each fault was injected, as `{ total, duringRepair }`. */
  counts = new Map();
  #cluster;
  #random;
  #note;
  #damages;
  #outages;
  #sharedDamages;
  #absences;
  #damagedTables = [];

  /** `note(text)` receives a line for each fault. */
  constructor({ cluster, random, note }) {
    this.#cluster = cluster;
    this.#random = random;
    this.#note = note;
    this.#damages = deal(random, [
      ...Object.keys(spotIn).flatMap((kind) => [
        ([victim]) => this.#flipWhileRunning(victim, kind),
        ([victim]) => this.#flipWhileOff(victim, [kind]),
      ]),
      ([victim]) => this.#flipWhileOff(victim, ["table", "wal"]),
      ([victim]) => this.#zeroTail(victim),
      ([victim]) => this.#wipe(victim),
      async ([victim, other]) => {
        await this.#flipWhileRunning(victim, "table");
        await this.#flipWhileRunning(other, random.pick(["table", "wal"]));
      },
    ]);
    this.#outages = deal(random, [
      (member) => this.#cyclePower([member]),
      () => this.#cyclePower(cluster.members),
      (member) => this.#hangDisk(member),
      (member) => this.#partition(member),
    ]);
    this.#sharedDamages = deal(random, [
      (members) => this.#flipValuesWhileRunning(members),
      (members) => this.#flipValuesWhileOff(members),
      (members) => this.#deleteLogs(members),
    ]);
    this.#absences = deal(random, [
      ([member]) => this.#cyclePower([member], undefined, 500),
      (members) => this.#cyclePower(members),
      ([member]) => this.#moveDirectory(member),
      (members) => this.#flipValuesWhileRunning(members),
      (members) => this.#flipValuesWhileOff(members),
      (members) => this.#deleteLogs(members),
    ]);
  }

  /** Damages every member at once. If `isDisturbed`, an outage follows during the repairs. */
  async injectSharedDamage(isDisturbed) {
    const victims = await this.#chooseVictims();
    await this.#sharedDamages.next().value(victims);
    if (!isDisturbed) return;
    await sleep(this.#random.between(0, 3_000));
    await this.#outages.next().value(victims[0]);
  }

  /** Stops one member and disturbs the other two. It returns after `whileAway` has resolved. */
  async injectAbsence(whileAway) {
    const [away, ...others] = await this.#chooseVictims();
    await this.#count("absent member", away.name);
    await away.kill();
    await whileAway();
    await sleep(absenceMs);
    await this.#absences.next().value(others);
    await whileAway();
    await away.start({ wait: false });
  }

  /** Disturbs the cluster without damaging a file. */
  async injectOutage() {
    const [victim] = await this.#chooseVictims();
    await this.#outages.next().value(victim);
  }

  /** Damages files. If `isDisturbed`, an outage follows as soon as the repair has begun. */
  async injectDamage(isDisturbed) {
    const victims = await this.#chooseVictims();
    const [victim, ...others] = victims;
    const { network } = this.#cluster;
    // Over loopback, most repairs would end before the outage begins.
    if (isDisturbed)
      for (const { name } of others) network.setRule(name, victim.name, { delayMs: 200 });
    await this.#damages.next().value(victims);
    if (!isDisturbed) return;
    // A short repair can end between two polls, so the outage follows in any case.
    const deadline = performance.now() + discoveryMs;
    await until("the repair begins", () => performance.now() > deadline || isRepairing(victim));
    await sleep(this.#random.between(0, 500));
    await this.#outages.next().value(this.#random.pick([victim, ...victims]));
    network.heal();
  }

  /** Asserts that no damaged SSTable is still in use, without relying on the members' scrubbers. */
  assertTablesReplaced() {
    for (const { dataDir, id } of this.#damagedTables.splice(0)) {
      assert.ok(
        !sstablesOf(dataDir).map(identify).includes(id),
        `the damage in ${id} went unnoticed`,
      );
    }
  }

  /** Returns the members in random order. The leader is first in half of the rounds. */
  async #chooseVictims() {
    const leader = await this.#cluster.leader();
    const victims = this.#random.shuffled(this.#cluster.members.filter((one) => one !== leader));
    return victims.toSpliced(this.#random.pick([0, 0, 1, 2]), 0, leader);
  }

  /** Flips a bit on the device, where only a read that bypasses the page cache can see it. */
  async #flipWhileRunning(member, kind) {
    await this.#flipOnDevice(member, kind, () => spotIn[kind](member.dataDir, this.#random));
    await revealDamage(member);
  }

  async #flipOnDevice(member, kind, chooseSpot) {
    const { disk } = member;
    // A frozen file system has written all its pages, and cannot give the block to another file.
    await disk.freeze();
    const spot = chooseSpot();
    const offset = spot && (await disk.locate(spot.path, spot.offset));
    if (offset !== undefined) await this.#flip(member, kind, spot, { path: disk.image, offset });
    await disk.thaw();
  }

  async #flipValuesWhileRunning(members) {
    const taken = new Set();
    await this.#count("damage on all running members", members.map(({ name }) => name).join(" "));
    for (const member of members) await flush(member);
    for (const member of members)
      await this.#flipOnDevice(member, "table", () => this.#takeValue(member, taken));
    await Promise.all(members.map(revealDamage));
  }

  /** No page cache has a sound copy afterwards, so a member needs its peers' history. */
  async #flipValuesWhileOff(members) {
    const taken = new Set();
    await this.#count("damage on all stopped members", members.map(({ name }) => name).join(" "));
    for (const member of members) await flush(member);
    await this.#cyclePower(members, async () => {
      for (const member of members) {
        const spot = this.#takeValue(member, taken);
        if (spot) await this.#flip(member, "table", spot);
      }
    });
    await Promise.all(members.map(revealDamage));
  }

  /** Returns a spot in a large value that is not in `taken`, if there is one, and adds that value. */
  #takeValue({ dataDir }, taken) {
    const spots = [...spotsOfValues(dataDir, largeValue)].filter(([value]) => !taken.has(value));
    if (spots.length === 0) return undefined;
    const [value, spot] = this.#random.pick(spots);
    taken.add(value);
    return spot;
  }

  /** A power cut before a member has noticed would lose writes, so this waits for the repairs. */
  async #deleteLogs(members) {
    await this.#count("deleted WAL", members.map(({ name }) => name).join(" "));
    const repairs = async (member) => (await retry(() => readRepairs(member))).repaired.log;
    const before = await Promise.all(members.map(repairs));
    for (const { dataDir } of members)
      rmSync(join(dataDir, "member/wal"), { recursive: true, maxRetries: 3 });
    for (const [at, member] of members.entries())
      await retry(async () => assert.ok((await repairs(member)) > before[at], member.output));
  }

  async #moveDirectory(member) {
    const { name, dataDir, disk } = member;
    await this.#count("moved directory", name);
    await member.terminate();
    cpSync(dataDir, `${dataDir}.new`, { recursive: true });
    rmSync(dataDir, { recursive: true });
    renameSync(`${dataDir}.new`, dataDir);
    await disk.sync();
    await member.start({ wait: false });
  }

  async #flipWhileOff(member, kinds) {
    await this.#cyclePower(this.#aloneOrAll(member), async () => {
      for (const kind of kinds)
        await this.#flip(member, kind, spotIn[kind](member.dataDir, this.#random));
    });
    await revealDamage(member);
  }

  async #flip({ name, dataDir }, kind, spot, target = spot) {
    const bit = this.#random.between(0, 7);
    const place = `${name}, ${relative(dataDir, spot.path)}, byte ${spot.offset}, bit ${bit}`;
    await this.#count(`bit flip (${kind})`, place);
    flipBit(target, bit);
    if (kind === "table") this.#damagedTables.push({ dataDir, id: identify(spot) });
  }

  async #zeroTail(member) {
    await this.#cyclePower(this.#aloneOrAll(member), async () => {
      const sectors = this.#random.between(1, 64);
      await this.#count("zeroed WAL tail", `${member.name}, ${sectors} sectors`);
      zeroWalTail(member.dataDir, sectors);
    });
  }

  async #wipe(member) {
    await this.#count("wiped directory", member.name);
    await member.kill();
    rmSync(member.dataDir, { recursive: true });
    await member.disk.sync();
    await member.start({ wait: false, args: ["--rejoin"] });
    // Later starts omit the flag, which is safe once the member has recorded its loss.
    await revealDamage(member);
  }

  #aloneOrAll(member) {
    return this.#random.chance(0.25) ? this.#cluster.members : [member];
  }

  async #cyclePower(members, whileOff, maxOffMs = members.length === 1 ? 5_000 : 500) {
    const fault = `power cut (${members.length === 1 ? "one member" : "all members"})`;
    await this.#count(fault, members.map(({ name }) => name).join(" "));
    await cutPower(members);
    await whileOff?.();
    // After a few seconds, a single member needs a snapshot to catch up.
    await sleep(this.#random.between(0, maxOffMs));
    for (const member of members) await member.start({ wait: false });
    if (!this.#random.chance(0.15)) return;
    await sleep(this.#random.between(200, 1_000));
    await this.#cyclePower(members);
  }

  async #hangDisk({ name, disk }) {
    await this.#count("hung disk", name);
    await disk.freeze();
    await sleep(this.#random.between(1_000, 7_000));
    await disk.thaw();
  }

  async #partition({ name }) {
    const { network, names } = this.#cluster;
    const mode = this.#random.pick(["hold", "drop", "cut"]);
    await this.#count("partition", `${name}, ${mode}`);
    network.partition([[name], names.filter((other) => other !== name)], mode);
    await sleep(this.#random.between(1_000, 6_000));
    network.heal();
  }

  async #count(fault, details) {
    const isDuringRepair = (await Promise.all(this.#cluster.running.map(isRepairing))).includes(
      true,
    );
    const { total = 0, duringRepair = 0 } = this.counts.get(fault) ?? {};
    this.counts.set(fault, {
      total: total + 1,
      duringRepair: duringRepair + Number(isDuringRepair),
    });
    this.#note(`${fault}: ${details}${isDuringRepair ? ", during a repair" : ""}`);
  }
}

/** The file that replaces an SSTable can have the same name, but has a later creation time. */
function identify({ path, rootOffset }) {
  const createdMs = statSync(path, { throwIfNoEntry: false })?.birthtimeMs;
  return `${path} (root at byte ${rootOffset}, created at ${createdMs})`;
}

function isRepairing(member) {
  return readRepairs(member, 1_000).then(
    ({ damages }) => damages.length > 0,
    () => false,
  );
}

/** Yields every item once in random order, and repeats, so that even a short run covers them all. */
function* deal(random, items) {
  for (;;) yield* random.shuffled(items);
}
