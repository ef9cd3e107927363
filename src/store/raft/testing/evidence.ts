// Builds the evidence of member 1 of three, which is in doubt up to term 2. Unless a test says
// otherwise, every log ends at index 4 in term 2 and is committed up to there.

import { noAbsences } from "../doubt/absences.ts";
import type { Answer, Evidence, Loss } from "../doubt/evidence.ts";
import type { Report } from "../doubt/inquiry.ts";
import type { LogPosition } from "../raft-log.ts";

const doubtTerm = 2;

export function evidenceOf(
  facts: { loss?: Partial<Loss>; answers?: Record<number, Answer> } = {},
): Evidence {
  const answers = Object.entries(facts.answers ?? {});
  return {
    id: 1n,
    loss: { term: doubtTerm, held: at(4, 2), isEndKnown: false, ...facts.loss },
    own: reportOf(),
    answers: new Map(answers.map(([id, answer]) => [BigInt(id), answer])),
    otherVoters: [2n, 3n],
    awaited: [2n, 3n],
    configurationIndex: 0,
  };
}

export function at(index: number, term: number): LogPosition {
  return { index, term };
}

export function reportOf(fields: Partial<Report> = {}): Report {
  const { last = at(4, 2) } = fields;
  const log = { last, held: last, commit: 4, commitTerm: 2, applied: 4, spans: [] };
  const members = { voters: [1n, 2n, 3n], joiners: [], absences: noAbsences };
  return { nonce: 0, ledTerm: 0, ...log, ...members, ...fields };
}

/** Returns the answer of a peer that has sent a report in `term`. */
export function reported(fields: Partial<Report> = {}, term = doubtTerm + 1): Answer {
  const report = reportOf(fields);
  return { tick: 0, term, last: term > doubtTerm ? report.last : undefined, report };
}

/** Returns the answer of a peer that sends no reports. Only its campaign reveals `last`. */
export function plainAnswer(last: LogPosition | undefined): Answer {
  return { tick: 0, term: doubtTerm + 1, last };
}
