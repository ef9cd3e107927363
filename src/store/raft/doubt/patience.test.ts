import { describe, expect, test } from "vitest";
import { at, evidenceOf, plainAnswer, reported, reportOf } from "../testing/evidence.ts";
import type { Absences } from "./absences.ts";
import type { Evidence } from "./evidence.ts";
import type { Report } from "./inquiry.ts";
import { isAcceptedLossDue, Patience } from "./patience.ts";

const bounded = { electionTick: 10, absentVoterTicks: 100 };
const unlimited = { ...bounded, absentVoterTicks: Number.POSITIVE_INFINITY };

/** Returns the first assumption that becomes due and the ticks until then, if there is one. */
function wait(evidence: Evidence, options = bounded, patience = new Patience()) {
  for (let ticks = 1; ticks <= 3 * bounded.absentVoterTicks; ticks++) {
    patience.tick(evidence);
    const cause = patience.dueCause(evidence, options);
    if (cause) return [cause, ticks];
  }
  return undefined;
}

describe("the assumption powerCut", () => {
  const loss = { cause: "powerCut" } as const;
  const withMajority = evidenceOf({ loss, answers: { 2: reported() } });

  test("is due once a majority has answered for the whole wait", () => {
    expect(wait(withMajority)).toEqual(["powerCut", 100]);
  });

  test("needs the whole wait again after the majority was interrupted", () => {
    const patience = new Patience();
    for (let tick = 0; tick < 99; tick++) patience.tick(withMajority);
    patience.tick(evidenceOf({ loss }));
    expect(wait(withMajority, bounded, patience)).toEqual(["powerCut", 100]);
  });

  test("is never due without a majority, a silent voter, the evidence or a bound", () => {
    expect(wait(evidenceOf({ loss }))).toBeUndefined();
    expect(wait(evidenceOf({ loss, answers: { 2: reported(), 3: reported() } }))).toBeUndefined();
    expect(wait(evidenceOf({ answers: { 2: reported() } }))).toBeUndefined();
    expect(wait(withMajority, unlimited)).toBeUndefined();
  });
});

describe("the assumption move", () => {
  const loss = { cause: "move" } as const;
  const recordOf = (...matches: [bigint, number][]): Absences => ({
    term: 2,
    matches: new Map(matches),
    isCurrent: true,
  });
  const absences = recordOf([3n, 3]);
  const withLeader = (report: Partial<Report> = {}) =>
    evidenceOf({ loss, answers: { 2: reported({ ledTerm: 2, absences, ...report }) } });

  test("is due after three election timeouts if the leader has kept running", () => {
    expect(wait(withLeader())).toEqual(["move", 30]);
    expect(wait(withLeader(), { ...bounded, absentVoterTicks: 20 })).toEqual(["move", 20]);
  });

  test("is due after the whole wait if the leader has restarted", () => {
    expect(wait(withLeader({ ledTerm: 0 }))).toEqual(["move", 100]);
  });

  test("allows the copy to lack the entries for which the member was not counted", () => {
    const report = { last: at(5, 2), commit: 5, absences: recordOf([1n, 4], [3n, 5]) };
    expect(wait(withLeader(report))).toEqual(["move", 30]);
  });

  test.each([
    ["a log has an entry of a later term", withLeader({ last: at(5, 3) })],
    [
      "a peer without a report is in a later term",
      {
        ...evidenceOf({ loss, answers: { 2: plainAnswer(undefined) } }),
        own: reportOf({ absences }),
      },
    ],
    ["the silent voter is not recorded", withLeader({ absences: recordOf() })],
    ["the copy lacks a committed entry", withLeader({ last: at(5, 2), commit: 5 })],
    ["the copy lacks a counted entry", withLeader({ absences: recordOf([1n, 5], [3n, 3]) })],
    ["the directory is not an intact copy", { ...withLeader(), loss: evidenceOf().loss }],
  ])("is never due if %s", (_, evidence) => {
    expect(wait(evidence)).toBeUndefined();
  });

  test("is never due if the wait is unlimited", () => {
    expect(wait(withLeader(), unlimited)).toBeUndefined();
  });
});

test("the assumption acceptedLoss is due after three election timeouts", () => {
  expect([29, 30].map((now) => isAcceptedLossDue(now, unlimited))).toEqual([false, true]);
});

test("the offers of remnants are over 20 ticks after a log has last changed", () => {
  const patience = new Patience();
  patience.onLogChanged(5);
  expect([24, 25].map((now) => patience.areOffersOver(now))).toEqual([false, true]);
});
