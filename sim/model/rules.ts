// The rules for a member in doubt. Each has a way to remove it, which replaces one function of the
// core, and a scenario that must then have a counterexample. The same scenario has none with the rule
// in place. The compiler checks the name and the signature of each replacement.

import type { AbsenceTracker } from "../../src/store/raft/doubt/absences.ts";
import type { Doubt } from "../../src/store/raft/doubt/doubt.ts";
import { MessageType } from "../../src/store/raft/message.ts";
import { replaceMethod } from "../planted/patch.ts";
import { type Exploration, explore } from "./explore.ts";
import type { Core, RuleModules } from "./load-core.ts";
import { shortScenarios } from "./scenarios.ts";

export interface Rule {
  readonly name: string;
  readonly scenario: keyof typeof shortScenarios;
  /** Returns a function that restores the rule. */
  remove(modules: RuleModules): () => void;
}

/** Explores the rule's scenario without the rule, and leaves the core as it was. */
export function exploreWithout({ scenario, remove }: Rule, core: Core): Exploration {
  // A rule must be necessary for one of the properties, not only for an assertion that restates it.
  const restoreAssertion = replace(core.modules.evidence, "assertEvidence", nothing);
  const restoreRule = remove(core.modules);
  try {
    return explore(shortScenarios[scenario], core);
  } finally {
    restoreRule();
    restoreAssertion();
  }
}

/** Replaces a module's function with the result of `make`. Returns a function that restores it. */
function replace<Module extends object, Name extends keyof Module>(
  module: Module,
  name: Name,
  make: (original: Module[Name]) => Module[Name],
): () => void {
  return replaceMethod({ prototype: module }, name, make);
}

const always = () => () => true;
const never = () => () => false;
const nothing = () => () => {};

function rule(name: string, scenario: Rule["scenario"], remove: Rule["remove"]): Rule {
  return { name, scenario, remove };
}

const elections = [
  rule("vote only with a proof", "gap and tail", ({ election }) =>
    replace(election, "maySupport", (original) => {
      return (core, id, index, term) => id !== core.id || original(core, id, index, term);
    }),
  ),
  rule("campaign only with a proof", "tail", ({ election }) =>
    replace(election, "maySupport", (original) => {
      return (core, id, index, term) => id === core.id || original(core, id, index, term);
    }),
  ),
  rule("warn of the best remaining log", "two tails", ({ judge }) =>
    replace(judge, "judge", (original) => (...values) => {
      const verdict = original(...values);
      return verdict.kind === "bestRemaining" ? { kind: "complete", proof: "knownEnd" } : verdict;
    }),
  ),
];

const messages = [
  rule("move to the next term", "tail", ({ stepDoubt }) =>
    replace(stepDoubt, "movePastTerm", nothing),
  ),
  rule("move past a learned term", "wipe", ({ stepDoubt }) =>
    replace(stepDoubt, "movePastTerm", () => (core, term) => core.becomeFollower(term, 0n)),
  ),
  rule("keep the doubt until a later entry", "catching up", ({ stepDoubt }) =>
    replace(stepDoubt, "isResolved", (original) => {
      return (core, doubt) => stepDoubt.hasLeader(core) || original(core, doubt);
    }),
  ),
  rule("end the doubt", "gap", ({ stepDoubt }) =>
    replace(stepDoubt, "tickDoubt", (original) => (core, doubt) => {
      original(core, doubt);
      core.doubt = doubt;
    }),
  ),
  rule("stay silent without a term", "wipe", ({ stepDoubt }) =>
    replace(stepDoubt, "intercepts", (original) => {
      return (core, doubt, message) =>
        doubt.loss.term !== undefined && original(core, doubt, message);
    }),
  ),
  rule("ignore reports to an earlier run", "stale report", ({ stepDoubt }) =>
    replace(stepDoubt, "isForThisRun", always),
  ),
  rule("forget old answers", "bounded wait", ({ doubt }) =>
    replaceMethod(doubt.Doubt, "forgetOldAnswers", nothing),
  ),
  rule("ask the members that make contact", "wipe", ({ stepDoubt }) =>
    replace(stepDoubt, "peersToAsk", () => (doubt, own) => new Set(doubt.awaited(own))),
  ),
  rule("ask an idle leader for an entry", "wipe", ({ stepDoubt }) =>
    replace(stepDoubt, "askForEntry", nothing),
  ),
  rule("answer a leader with an inquiry", "gap", ({ stepDoubt }) =>
    replace(stepDoubt, "intercepts", () => (_, doubt) => doubt.loss.term === undefined),
  ),
  rule("let a leader succeed itself", "gap", ({ stepDoubt }) =>
    replace(stepDoubt, "succeedItself", nothing),
  ),
  rule("leave the term to the leader", "gap", ({ stepDoubt }) =>
    replace(stepDoubt, "mayAdoptTerm", always),
  ),
  rule("adopt an inquiry's term", "three tails", ({ stepDoubt }) =>
    replace(stepDoubt, "mayAdoptTerm", () => (core) => core.role === "leader"),
  ),
  rule("count a plain rejection as an answer", "wipe among etcd", ({ doubt }) =>
    replaceMethod(doubt.Doubt, "onRejection", nothing),
  ),
  rule("take a log's end from its campaign", "tails beside etcd", ({ doubt }) =>
    replaceMethod(doubt.Doubt, "onCampaign", nothing),
  ),
];

const evidence = [
  rule("count a report only in a later term", "early report", ({ doubt }) =>
    replace(doubt, "countedEnd", () => (report) => report.last),
  ),
  rule("wait for a voter that an unapplied entry adds", "join", ({ doubt }) =>
    replaceMethod(doubt.Doubt, "awaited", () => doubt.Doubt.prototype.otherVoters),
  ),
  rule("use the most recent configuration", "leave", ({ doubt }) =>
    replace(
      doubt,
      "latestVoters",
      (original) => (own, _, named) => original(own, undefined, named),
    ),
  ),
  rule("use the voters that a peer has named", "wipe among etcd", ({ doubt }) =>
    replace(doubt, "latestVoters", (original) => (own, newest) => original(own, newest, undefined)),
  ),
  rule("learn the term from every voter", "forgotten term", ({ doubt }) =>
    replace(doubt, "haveAllAnswered", () => {
      return ({ otherVoters, answers }) => otherVoters.length > 0 && answers.size > 0;
    }),
  ),
  rule("learn the term from a leader", "wipe", ({ doubt }) =>
    replace(doubt, "hasCommittedWithoutMember", never),
  ),
  rule("learn it only after that leader has committed", "forgotten term", ({ doubt }) =>
    replace(doubt, "hasCommittedWithoutMember", () => (leader) => leader.term !== 0),
  ),
];

const proofs = [
  rule("trust a log of a later term", "later term", ({ judge }) =>
    replace(judge, "endsInLaterTerm", never),
  ),
  rule("trust a log that reaches the known end", "gap", ({ judge }) =>
    replace(judge, "reachesKnownEnd", never),
  ),
  rule("require that the end is known", "tail", ({ judge }) =>
    replace(judge, "reachesKnownEnd", (original) => (last, facts) => {
      return original(last, { ...facts, loss: { ...facts.loss, isEndKnown: true } });
    }),
  ),
  rule("trust a leader that has kept running", "tail", ({ judge }) =>
    replace(judge, "reachesFormerLeader", never),
  ),
  rule("trust no other member alone", "tail", ({ judge }) =>
    replace(judge, "hasLedSinceStart", always),
  ),
  rule("wait for every voter", "tail", ({ judge }) => replace(judge, "isExcused", always)),
  rule("wait while no other voter is known", "replay", ({ judge }) =>
    replace(judge, "knowsOtherVoters", always),
  ),
  rule("excuse an absent voter", "power cut, one away", ({ judge }) =>
    replace(judge, "isExcused", never),
  ),
  rule("require the absent voter's index", "absent holder", ({ judge }) =>
    replace(judge, "excuses", (original) => (record, voter, last, doubtTerm) => {
      return original(record, voter, { ...last, index: Number.POSITIVE_INFINITY }, doubtTerm);
    }),
  ),
  rule("require a record of the doubt's term", "old record", ({ judge }) =>
    replace(judge, "excuses", (original) => (record, voter, last) => {
      return original(record, voter, last, record.term);
    }),
  ),
  rule("require a log of the record's term", "old log", ({ judge }) =>
    replace(judge, "excuses", (original) => (record, voter, last, doubtTerm) => {
      return original(record, voter, { ...last, term: record.term }, doubtTerm);
    }),
  ),
  rule("distrust a copied record", "copied record", ({ judge }) =>
    replace(judge, "excuses", (original) => (record, ...others) => {
      return original({ ...record, isCurrent: true }, ...others);
    }),
  ),
];

const objections = [
  rule("support no log behind a reported one", "three tails", ({ judge }) =>
    replace(judge, "mayHaveLaterLog", () => (answer) => answer.last === undefined),
  ),
  rule("wait for remnants that continue a log", "gap and tail", ({ remnants }) =>
    replace(remnants, "continues", never),
  ),
  rule("wait for remnants of a later term", "diverged logs", ({ judge }) =>
    replace(judge, "mayReplaceEnd", never),
  ),
  rule("block on a committed index", "known commit", ({ judge }) =>
    replace(judge, "lacksCommittedIndex", never),
  ),
  rule("block on a committed term", "known commit term", ({ judge }) =>
    replace(judge, "lacksCommittedTerm", never),
  ),
  rule("block on an entry that a majority has held", "damaged copies", ({ judge }) =>
    replace(judge, "lacksMajorityEntry", never),
  ),
  rule("block on a configuration that the log lacks", "lost removal", ({ judge }) =>
    replace(judge, "lacksConfiguration", never),
  ),
];

const assumptions = [
  rule("assume a power cut", "power cut, one stays down", ({ patience }) =>
    replace(patience, "fitsPowerCut", never),
  ),
  rule("assume it only if the evidence fits", "bounded wait", ({ patience }) =>
    replace(patience, "fitsPowerCut", always),
  ),
  rule("warn of an assumption", "bounded wait", ({ doubt }) =>
    replaceMethod(doubt.Doubt, "giveUp", (original) => {
      return function (this: Doubt, assumption, own) {
        original.call(this, assumption, own);
        return false;
      };
    }),
  ),
  rule("give up only while waiting", "bounded wait", ({ doubt }) =>
    replaceMethod(doubt.Doubt, "giveUp", (original) => {
      return function (this: Doubt, assumption, own) {
        if (this.judgeBest(own).kind === "unreported") return original.call(this, assumption, own);
        this.patience.assumption = assumption;
        return false;
      };
    }),
  ),
  rule("assume a move", "move, one away", ({ patience }) => replace(patience, "fitsMove", never)),
  rule("assume no move with an unlimited wait", "move without a bound", ({ patience }) =>
    replace(patience, "allowsAssumptions", always),
  ),
  rule("assume a move only of the last leader's term", "move after a later term", ({ patience }) =>
    replace(patience, "isFromLastLeader", always),
  ),
  rule("assume a move only if the silent voters were away", "move, none away", ({ patience }) =>
    replace(patience, "namesMissingVoters", always),
  ),
  rule("assume a move only of a complete copy", "outdated copy", ({ patience }) =>
    replace(patience, "isCopyComplete", always),
  ),
  rule("stop waiting if a loss is accepted", "accepted loss", ({ patience }) =>
    replace(patience, "isAcceptedLossDue", never),
  ),
  rule("skip a lost entry if a loss is accepted", "accepted loss", ({ judge }) =>
    replace(judge, "judge", (original) => (candidate, facts, assumed) => {
      return original(candidate, facts, { ...assumed, acceptsLoss: false });
    }),
  ),
];

const noOffer = () => () => ({ previousTerm: 0, entries: [] });

const remnants = [
  rule("offer remnants", "gap and tail", ({ stepDoubt }) =>
    replace(stepDoubt, "offerToPeer", (original) => (...values) => {
      return { ...original(...values), entries: [] };
    }),
  ),
  rule("use one's own remnants", "interleaved gaps", ({ stepDoubt }) =>
    replace(stepDoubt, "acceptOwnRemnants", nothing),
  ),
  rule("change the term when remnants replace entries", "replaced entry", ({ stepDoubt }) =>
    replace(stepDoubt, "needsNewTerm", never),
  ),
  rule("replace entries with remnants of a later term", "diverged logs", ({ remnants }) =>
    replace(remnants, "replacementFor", noOffer),
  ),
  rule("never make a log less recent", "outdated offer", ({ remnants }) =>
    replace(remnants, "makeMoreRecent", always),
  ),
];

const absences = [
  rule("record a silent voter", "power cut, one away", ({ absences }) =>
    replaceMethod(absences.AbsenceTracker, "onSilent", nothing),
  ),
  rule("take no proposal for a return", "move of a lagging member", ({ absences }) =>
    replaceMethod(absences.AbsenceTracker, "defers", (original) => {
      return function (this: AbsenceTracker, message) {
        const type = message.type === MessageType.prop ? MessageType.heartbeatResp : message.type;
        return original.call(this, { ...message, type });
      };
    }),
  ),
  rule("record its return", "return", ({ absences }) =>
    replaceMethod(absences.AbsenceTracker, "defers", never),
  ),
  rule("count it only once that is durable", "return", ({ absences }) =>
    replaceMethod(absences.AbsenceTracker, "defers", (original) => {
      return function (this: AbsenceTracker, message) {
        // A rejection ends the absence too, but is never deferred.
        return original.call(this, { ...message, reject: true });
      };
    }),
  ),
];

export const rules: readonly Rule[] = [
  ...elections,
  ...messages,
  ...evidence,
  ...proofs,
  ...objections,
  ...assumptions,
  ...remnants,
  ...absences,
];
