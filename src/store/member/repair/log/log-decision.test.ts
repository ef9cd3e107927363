// Runs the decision over every combination of facts, and checks rules that do not repeat its table.

import { expect, test } from "vitest";
import { decideLogRepair, type LogDecision, type LogFacts } from "./log-decision.ts";

const values: { [Name in keyof LogFacts]: LogFacts[Name][] } = {
  isDamaged: [false, true],
  isKnownOutdated: [false, true],
  extent: ["whole", "readable", "partial"],
  hasRemnants: [false, true],
  term: ["founding", "known", "unknown"],
  otherVoters: ["some", "none", "dropped"],
  repair: ["off", "on", "acceptsLoss"],
};

const combinations = Object.entries(values).reduce<object[]>(
  (all, [name, options]) => all.flatMap((one) => options.map((it) => ({ ...one, [name]: it }))),
  [{}],
) as LogFacts[];

const mayHavePeers = ({ otherVoters, isKnownOutdated }: LogFacts) =>
  otherVoters === "some" || (otherVoters === "none" && isKnownOutdated);
const mayBreakPromise = ({ term, extent }: LogFacts) =>
  term !== "founding" && !(term === "known" && extent === "whole");

const rules: Record<string, (facts: LogFacts, decision: LogDecision) => boolean> = {
  "a member starts in doubt exactly if it may have forgotten a promise to a peer": (facts, to) =>
    to === "refuse" || to.endsWith("InDoubt") === (mayHavePeers(facts) && mayBreakPromise(facts)),
  "a damaged log is never opened as it is": ({ isDamaged }, to) =>
    !isDamaged || !to.startsWith("keep"),
  "a log that can be opened is never refused": ({ isDamaged }, to) => isDamaged || to !== "refuse",
  "nothing is rebuilt while repair is off": ({ repair }, to) =>
    repair !== "off" || !to.startsWith("rebuild"),
  "a member is refused only if repair is off or its lost entries have no other copy": (facts, to) =>
    to !== "refuse" ||
    facts.repair === "off" ||
    (facts.repair === "on" && !mayHavePeers(facts) && facts.extent === "partial"),
  "a member without peers gives up unreadable entries only on request, and says so": (facts, to) =>
    (to === "rebuildWithLoss") ===
      (to.startsWith("rebuild") && !mayHavePeers(facts) && facts.extent === "partial") &&
    (to !== "rebuildWithLoss" || facts.repair === "acceptsLoss"),
  "remnants are preserved for the peers unless repair is off": (facts, to) =>
    !(facts.hasRemnants && mayHavePeers(facts) && facts.repair !== "off") ||
    to.startsWith("rebuild"),
  "an intact log without remnants is not rewritten": ({ isDamaged, hasRemnants }, to) =>
    isDamaged || hasRemnants || to.startsWith("keep"),
  "only a member without peers skips the repair": (facts, to) =>
    (to === "keepAlone") === (!facts.isDamaged && !mayHavePeers(facts)),
};

test("every combination has one decision, and every decision occurs", () => {
  expect(combinations).toHaveLength(648);
  expect(new Set(combinations.map(decideLogRepair)).size).toBe(7);
});

test.each(Object.entries(rules))("%s", (_, holds) => {
  expect(combinations.filter((facts) => !holds(facts, decideLogRepair(facts)))).toEqual([]);
});
