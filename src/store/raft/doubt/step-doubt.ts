// The messages of log repair. A member in doubt sends inquiries and remnants, and every member
// answers them. doubt.ts records the answers, and judge.ts draws the conclusions.
//
// The core calls `beginDoubt`, `tickDoubt` and `stepDoubt`. The other exports are rules that the model
// checker replaces by name (sim/model/rules.ts).

import { startElection } from "../election.ts";
import { makeMessage, noBytes } from "../make-message.ts";
import { type Message, MessageType } from "../message.ts";
import type { RaftCore } from "../raft-core.ts";
import type { RaftLog } from "../raft-log.ts";
import { EntryType } from "../types.ts";
import { Doubt, type LogDoubt } from "./doubt.ts";
import {
  decodeInquiry,
  decodeReport,
  encodeInquiry,
  encodeReport,
  type Inquiry,
  type Report,
} from "./inquiry.ts";
import { extendLog, type Offer, offerFor, usablePart } from "./remnants.ts";

const inquiryTicks = 3;
/** Answers are forgotten after this many election timeouts, because a peer's log may have changed. */
const answerTimeouts = 5;
const maxContacts = 64;

export function beginDoubt(core: RaftCore, loss: LogDoubt): void {
  core.doubt = new Doubt(core.id, loss, core.config.random.uint32());
  if (loss.term !== undefined) movePastTerm(core, loss.term);
  extendLog(core.log, []);
}

export function tickDoubt(core: RaftCore, doubt: Doubt): void {
  const { config } = core;
  if (isResolved(core, doubt)) {
    core.doubt = undefined;
    return;
  }
  if (hasLeader(core)) {
    doubt.answers.clear();
    doubt.loss.onWaiting?.({ kind: "hasLeader" });
    return;
  }
  // Other followers forget a silent leader when they campaign, but a doubt can forbid that.
  core.leader = 0n;
  doubt.forgetOldAnswers(answerTimeouts * config.electionTick);
  const own = core.report(0);
  doubt.tickWait(own, config);
  learnTerm(core, doubt);
  acceptOwnRemnants(core, doubt, own);
  if (doubt.ticks++ % inquiryTicks === 0) {
    for (const id of peersToAsk(doubt, own)) sendInquiry(core, doubt, id);
    doubt.contacts.clear();
  }
  if (doubt.ticks % config.electionTick === 0) doubt.loss.onWaiting?.(doubt.judgeBest(own));
}

/** Sees each message from a peer first. Returns true if the rest of the core must not see it. */
export function stepDoubt(core: RaftCore, message: Message): boolean {
  const { from, context } = message;
  const { doubt } = core;
  if (doubt && doubt.contacts.size < maxContacts) doubt.contacts.add(from);
  const inquiry = decodeInquiry(context);
  const report = decodeReport(message);
  if (inquiry) handleInquiry(core, message, inquiry);
  else if (doubt && report && isForThisRun(report, doubt))
    handleReport(core, doubt, message, report);
  if (inquiry || report) return true;
  if (!doubt) return false;
  recordPlainAnswer(core, doubt, message);
  return intercepts(core, doubt, message);
}

/** Makes the acknowledgements and votes that the member may have given up to `term` stale. */
export function movePastTerm(core: RaftCore, term: number): void {
  if (core.term <= term) core.becomeFollower(term + 1, 0n);
}

/** Following a leader is not enough, because the member may not have caught up with it yet. */
export function isResolved({ log }: RaftCore, doubt: Doubt): boolean {
  return doubt.isAfter(log.lastTerm());
}

export function peersToAsk(doubt: Doubt, own: Report): Set<bigint> {
  return new Set([...doubt.awaited(own), ...doubt.contacts]);
}

/** A report to an earlier run of this member may predate what the member has since forgotten. */
export function isForThisRun(report: Report, doubt: Doubt): boolean {
  return report.nonce === doubt.nonce;
}

/** Records what an ordinary election message reveals about a peer that sends no reports. */
function recordPlainAnswer(core: RaftCore, doubt: Doubt, message: Message): void {
  const { type, from, term } = message;
  if (type === MessageType.preVoteResp && message.reject) {
    doubt.onRejection(from, term);
    learnTerm(core, doubt);
  } else if (type === MessageType.vote || type === MessageType.preVote) {
    const last = { index: message.index, term: message.logTerm };
    doubt.onCampaign(from, type === MessageType.vote ? term : term - 1, last);
  }
}

/**
 * Returns true for every message while the doubt's term is unknown. After that, it returns true for
 * the messages of a leader that may have counted lost acknowledgements, and deposes that leader.
 */
export function intercepts(core: RaftCore, doubt: Doubt, { type, from, term }: Message): boolean {
  if (doubt.loss.term === undefined) return true;
  const isFromLeader = type === MessageType.heartbeat || type === MessageType.app;
  if (!isFromLeader || doubt.isAfter(term)) return false;
  // The higher term deposes any leader. The inquiry lets a Portal leader succeed itself at once.
  const response = makeMessage(MessageType.appResp, from);
  response.context = encodeInquiry({ nonce: doubt.nonce, term: core.term, previousTerm: 0 });
  core.send(response);
  return true;
}

function sendInquiry(core: RaftCore, { answers, loss, nonce }: Doubt, id: bigint): void {
  const answer = answers.get(id);
  // A plain rejection would count against this member's own pre-vote.
  if (answer && !answer.report && core.role === "preCandidate") return;
  const offer = answer?.report && offerToPeer(core, loss, answer.report);
  const message = makeMessage(MessageType.preVote, id, core.id, 1);
  if (offer) message.entries = offer.entries;
  message.context = encodeInquiry({
    nonce,
    term: core.term,
    previousTerm: offer?.previousTerm ?? 0,
  });
  core.send(message);
}

export function offerToPeer(core: RaftCore, loss: LogDoubt, { last, applied }: Report): Offer {
  return offerFor(loss.remnants, last, applied, core.config.maxSizePerMsg);
}

function handleInquiry(core: RaftCore, message: Message, inquiry: Inquiry): void {
  const isNewer = inquiry.term > core.term;
  const isDeposed = isNewer && core.role === "leader";
  if (isNewer && mayAdoptTerm(core)) core.becomeFollower(inquiry.term, 0n);
  if (!hasLeader(core)) acceptRemnants(core, { ...inquiry, entries: message.entries });
  const response = makeMessage(MessageType.preVoteResp, message.from, 0n, core.term || 1);
  response.reject = true;
  core.send({ ...response, ...encodeReport(core.report(inquiry.nonce)) });
  if (isDeposed) succeedItself(core);
}

/** A follower leaves the change of term to its leader, which it would otherwise depose. */
export function mayAdoptTerm(core: RaftCore): boolean {
  return core.role === "leader" || !hasLeader(core);
}

/** Lets a leader that an inquiry has deposed campaign without waiting for an election timeout. */
export function succeedItself(core: RaftCore): void {
  if (core.config.readOnlyOption === "safe") startElection(core, "transfer");
}

function handleReport(core: RaftCore, doubt: Doubt, { from, term }: Message, report: Report): void {
  doubt.onReport(from, term, report);
  learnTerm(core, doubt);
  const isIdleLeader = report.ledTerm === term && report.commit === report.last.index;
  if (doubt.loss.term === undefined && isIdleLeader) askForEntry(core, from);
}

/** An idle leader needs an entry to show that it can commit without this member. */
export function askForEntry(core: RaftCore, leader: bigint): void {
  const proposal = makeMessage(MessageType.prop, leader);
  proposal.entries = [{ term: 0, index: 0, type: EntryType.normal, data: noBytes }];
  core.send(proposal);
}

function learnTerm(core: RaftCore, doubt: Doubt): void {
  const term = doubt.loss.term === undefined ? doubt.learnedTerm(core.report(0)) : undefined;
  if (term === undefined) return;
  doubt.loss.term = Math.max(term, core.term);
  movePastTerm(core, doubt.loss.term);
}

export function acceptOwnRemnants(core: RaftCore, { loss }: Doubt, own: Report): void {
  acceptRemnants(core, offerFor(loss.remnants, own.last, own.applied, Number.POSITIVE_INFINITY));
}

function acceptRemnants(core: RaftCore, offer: Offer): void {
  const { log } = core;
  const entries = log.unstable.snapshot ? [] : usablePart(log, offer);
  const first = entries[0]?.index;
  if (first === undefined || entries.some(({ term }) => term >= core.term)) return;
  if (needsNewTerm(log, first)) core.becomeFollower(core.term + 1, 0n);
  extendLog(log, entries);
  core.config.trace?.(`recovered entries ${first} to ${log.lastIndex()} from a damaged log`);
}

/** The leader of the current term may have counted the entries that remnants replace from `first` on. */
export function needsNewTerm(log: RaftLog, first: number): boolean {
  return first <= log.lastIndex();
}

export function hasLeader({ role, leader, electionElapsed, config }: RaftCore): boolean {
  return role === "leader" || (leader !== 0n && electionElapsed < config.electionTick);
}
