// The rules for a member in doubt, each with an edit that removes it and a scenario that must then
// have a counterexample. The same scenario has none with the rule in place.

import type { Edit } from "./load-core.ts";
import type { shortScenarios } from "./scenarios.ts";

export interface Rule {
  readonly name: string;
  readonly scenario: keyof typeof shortScenarios;
  readonly edit: Edit;
}

type Row = readonly [name: string, scenario: Rule["scenario"], text: string, replacement: string];

export const rules: readonly Rule[] = [
  ...inFile("election.ts", [
    ["vote only with a proof", "gap and tail", " || !maySupport(core, from, index, logTerm)", ""],
    [
      "campaign only with a proof",
      "tail",
      "maySupport(core, core.id, core.log.lastIndex(), core.log.lastTerm())",
      "true",
    ],
    [
      "warn of the best remaining log",
      "two tails",
      'kind === "bestRemaining") doubt',
      "false) doubt",
    ],
  ]),
  ...inFile("doubt/step-doubt.ts", [
    ["move to the next term", "tail", "core.term <= loss.term", "false"],
    ["move past a learned term", "wipe", "doubt.loss.term + 1", "doubt.loss.term"],
    [
      "keep the doubt until a later entry",
      "catching up",
      "doubt.isAfter(log.lastTerm())",
      "hasLeader(core) || doubt.isAfter(log.lastTerm())",
    ],
    ["end the doubt", "gap", "core.doubt = undefined;", ""],
    [
      "stay silent without a term",
      "wipe",
      "if (doubt.loss.term === undefined) return true;",
      "if (doubt.loss.term === undefined) return false;",
    ],
    ["ignore reports to an earlier run", "stale report", "report?.nonce === doubt.nonce", "report"],
    ["forget old answers", "bounded wait", "doubt.answers.delete(id)", "{}"],
    ["ask the members that make contact", "wipe", ", ...doubt.contacts]", "]"],
    ["ask an idle leader for an entry", "wipe", "report.commit === report.last.index", "false"],
    [
      "answer a leader with an inquiry",
      "gap",
      "if (!isFromLeader || doubt.isAfter(term))",
      "if (true)",
    ],
    ["let a leader succeed itself", "gap", 'startElection(core, "transfer")', "{}"],
    ["leave the term to the leader", "gap", "isNewer && !hasLeader(core)", "isNewer"],
    ["adopt an inquiry's term", "three tails", "isNewer && !hasLeader(core)", "false"],
    ["offer remnants", "gap and tail", "if (offer) message", "if (false) message"],
    [
      "use one's own remnants",
      "interleaved gaps",
      "offerFor(doubt.loss.remnants, own.last",
      "offerFor(new Map(), own.last",
    ],
    [
      "change the term when remnants replace entries",
      "replaced entry",
      "first <= log.lastIndex()",
      "false",
    ],
    [
      "count a plain rejection as an answer",
      "wipe among etcd",
      "doubt.onRejection(from, term);",
      "",
    ],
    [
      "take a log's end from its campaign",
      "tails beside etcd",
      "doubt.onCampaign(from,",
      "void (from,",
    ],
  ]),
  ...inFile("doubt/doubt.ts", [
    ["trust a log of a later term", "later term", "last.term > term || ", ""],
    [
      "trust a log that reaches the known end",
      "gap",
      "isEndKnown && !isBefore(last, held)",
      "false",
    ],
    [
      "require that the end is known",
      "tail",
      "isEndKnown && !isBefore(last, held)",
      "!isBefore(last, held)",
    ],
    ["trust a leader that has kept running", "tail", "one.report?.ledTerm === term &&", "false &&"],
    ["trust no other member alone", "tail", "one.report?.ledTerm === term &&", ""],
    [
      "wait for every voter",
      "tail",
      "missing.some((id) => !this.#isExcused(id, last, own))",
      "false",
    ],
    ["wait for a voter that an unapplied entry adds", "join", ", ...joiners]", "]"],
    ["wait while no other voter is known", "replay", "others.length === 0 || ", ""],
    [
      "count a report only in a later term",
      "early report",
      "this.isAfter(term) ? report.last : undefined",
      "report.last",
    ],
    ["support no log behind a reported one", "three tails", " || isBefore(last, answer.last)", ""],
    ["wait for remnants that continue a log", "gap and tail", "continues(spans, last) || ", ""],
    ["wait for remnants of a later term", "diverged logs", "isEarly && spans.length > 0", "false"],
    ["block on a committed index", "known commit", "commit > last.index || ", ""],
    ["block on a committed term", "known commit term", " || commitTerm > last.term", ""],
    [
      "block on an entry that a majority has held",
      "damaged copies",
      "holders >= majorityOf(others.length + 1)",
      "false",
    ],
    [
      "block on a configuration that the log lacks",
      "lost removal",
      "(this.#newest?.applied ?? 0) > last.index",
      "false",
    ],
    ["use the most recent configuration", "leave", "reported?.voters ?? ", ""],
    ["use the voters that a peer has named", "wipe among etcd", "this.loss.voters ?? ", ""],
    [
      "learn the term from every voter",
      "forgotten term",
      "this.#missing(own).length === 0",
      "this.answers.size > 0",
    ],
    ["learn the term from a leader", "wipe", " && !this.#leader.hasAdvanced", ""],
    [
      "learn it only after that leader has committed",
      "forgotten term",
      "!this.#leader.hasAdvanced",
      "this.#leader.term === 0",
    ],
    ["excuse an absent voter", "power cut, one away", "!this.#isExcused(id, last, own)", "true"],
    [
      "require the absent voter's index",
      "absent holder",
      "last.index >= (matches.get(id) ?? Number.POSITIVE_INFINITY)",
      "matches.has(id)",
    ],
    ["require a record of the doubt's term", "old record", "term === this.loss.term &&", ""],
    ["require a log of the record's term", "old log", "term === last.term &&", ""],
    ["distrust a copied record", "copied record", "isCurrent &&", ""],
    ["assume a power cut", "power cut, one stays down", 'cause === "powerCut"', "false"],
    ["assume it only if the evidence fits", "bounded wait", 'cause === "powerCut"', "true"],
    ["warn of an assumption", "bounded wait", "this.loss.onGivenUp?.(missing)", "{}"],
    [
      "give up only while waiting",
      "bounded wait",
      '!isOver || this.judgeBest(own).kind !== "unreported") return;',
      '!isOver) return; if (this.judgeBest(own).kind !== "unreported") { this.#hasGivenUp = true; return; }',
    ],
    ["assume a move", "move, one away", "this.#fitsMove(own, one, missing)", "false"],
    [
      "assume no move with an unlimited wait",
      "move without a bound",
      " || maxTicks === Number.POSITIVE_INFINITY",
      "",
    ],
    [
      "assume a move only of the last leader's term",
      "move after a later term",
      "absences.term >= Math.max(own.last.term, ...terms) &&",
      "",
    ],
    [
      "assume a move only if the silent voters were away",
      "move, none away",
      "missing.every((id) => absences.matches.has(id)) &&",
      "",
    ],
    [
      "assume a move only of a complete copy",
      "outdated copy",
      "own.last.index >= (absences.matches.get(this.#id) ?? commit)",
      "true",
    ],
    ["stop waiting if a loss is accepted", "accepted loss", "? this.ticks >= minTicks", "? false"],
    [
      "skip a lost entry if a loss is accepted",
      "accepted loss",
      "!isLost || this.loss.acceptsLoss",
      "!isLost",
    ],
  ]),
  ...inFile("doubt/remnants.ts", [
    ["replace entries with remnants of a later term", "diverged logs", "term > end.term", "false"],
    ["never make a log less recent", "outdated offer", " && isMoreRecent", ""],
  ]),
  ...inFile("doubt/absences.ts", [
    ["record a silent voter", "power cut, one away", "if (kept.has(id)) return;", "return;"],
    [
      "take no proposal for a return",
      "move of a lagging member",
      "type === MessageType.prop",
      "false",
    ],
    ["record its return", "return", "!this.#uncounted.has(from)", "true"],
    [
      "count it only once that is durable",
      "return",
      "type !== MessageType.appResp || reject",
      "true",
    ],
  ]),
];

function inFile(file: string, rows: readonly Row[]): Rule[] {
  return rows.map(([name, scenario, text, replacement]) => ({
    name,
    scenario,
    edit: { file, text, replacement },
  }));
}
