// The messages of log repair. A member in doubt sends inquiries and remnants, and every member
// answers them. doubt.ts draws the conclusions.

import { startElection } from "../election.ts";
import { makeMessage, noBytes } from "../make-message.ts";
import { type Message, MessageType } from "../message.ts";
import type { RaftCore } from "../raft-core.ts";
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
  if (loss.term !== undefined && core.term <= loss.term) core.becomeFollower(loss.term + 1, 0n);
  extendLog(core.log, []);
}

export function tickDoubt(core: RaftCore, doubt: Doubt): void {
  const { log, config } = core;
  if (doubt.isAfter(log.lastTerm())) {
    core.doubt = undefined;
    return;
  }
  if (hasLeader(core)) {
    doubt.answers.clear();
    doubt.loss.onWaiting?.({ kind: "complete" });
    return;
  }
  // Other followers forget a silent leader when they campaign, but a doubt can forbid that.
  core.leader = 0n;
  for (const [id, { tick }] of doubt.answers)
    if (doubt.ticks - tick > answerTimeouts * config.electionTick) doubt.answers.delete(id);
  const own = core.report(0);
  doubt.tickWait(own, config);
  learnTerm(core, doubt);
  acceptRemnants(
    core,
    offerFor(doubt.loss.remnants, own.last, own.applied, Number.POSITIVE_INFINITY),
  );
  if (doubt.ticks++ % inquiryTicks === 0) {
    for (const id of new Set([...doubt.awaited(own), ...doubt.contacts]))
      sendInquiry(core, doubt, id);
    doubt.contacts.clear();
  }
  if (doubt.ticks % config.electionTick === 0) doubt.loss.onWaiting?.(doubt.judgeBest(own));
}

/** Sees each message from a peer first. Returns true if the rest of the core must not see it. */
export function stepDoubt(core: RaftCore, message: Message): boolean {
  const { type, from, term, context } = message;
  const { doubt } = core;
  if (doubt && doubt.contacts.size < maxContacts) doubt.contacts.add(from);
  const inquiry = decodeInquiry(context);
  const report = decodeReport(message);
  if (inquiry) handleInquiry(core, message, inquiry);
  else if (doubt && report?.nonce === doubt.nonce) handleReport(core, doubt, message, report);
  if (inquiry || report) return true;
  if (!doubt) return false;
  if (type === MessageType.preVoteResp && message.reject) {
    doubt.onRejection(from, term);
    learnTerm(core, doubt);
  } else if (type === MessageType.vote || type === MessageType.preVote) {
    const last = { index: message.index, term: message.logTerm };
    doubt.onCampaign(from, type === MessageType.vote ? term : term - 1, last);
  }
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
  const report = answer?.report;
  const offer =
    report && offerFor(loss.remnants, report.last, report.applied, core.config.maxSizePerMsg);
  const message = makeMessage(MessageType.preVote, id, core.id, 1);
  if (offer) message.entries = offer.entries;
  message.context = encodeInquiry({
    nonce,
    term: core.term,
    previousTerm: offer?.previousTerm ?? 0,
  });
  core.send(message);
}

function handleInquiry(core: RaftCore, message: Message, inquiry: Inquiry): void {
  const isNewer = inquiry.term > core.term;
  const renewsTerm = isNewer && core.role === "leader";
  // A follower leaves the change of term to its leader, which it would otherwise depose.
  if (renewsTerm || (isNewer && !hasLeader(core))) core.becomeFollower(inquiry.term, 0n);
  if (!hasLeader(core)) acceptRemnants(core, { ...inquiry, entries: message.entries });
  const response = makeMessage(MessageType.preVoteResp, message.from, 0n, core.term || 1);
  response.reject = true;
  core.send({ ...response, ...encodeReport(core.report(inquiry.nonce)) });
  if (renewsTerm && core.config.readOnlyOption === "safe") startElection(core, "transfer");
}

function handleReport(core: RaftCore, doubt: Doubt, { from, term }: Message, report: Report): void {
  doubt.onReport(from, term, report);
  learnTerm(core, doubt);
  if (doubt.loss.term !== undefined || report.ledTerm !== term) return;
  // An idle leader needs an entry to show that it can commit without this member.
  const proposal = makeMessage(MessageType.prop, from);
  proposal.entries = [{ term: 0, index: 0, type: EntryType.normal, data: noBytes }];
  if (report.commit === report.last.index) core.send(proposal);
}

function learnTerm(core: RaftCore, doubt: Doubt): void {
  const term = doubt.loss.term === undefined ? doubt.learnedTerm(core.report(0)) : undefined;
  if (term === undefined) return;
  doubt.loss.term = Math.max(term, core.term);
  core.becomeFollower(doubt.loss.term + 1, 0n);
}

function acceptRemnants(core: RaftCore, offer: Offer): void {
  const { log } = core;
  const entries = log.unstable.snapshot ? [] : usablePart(log, offer);
  const first = entries[0]?.index;
  if (first === undefined || entries.some(({ term }) => term >= core.term)) return;
  // The leader of the current term may have counted the entries that are replaced.
  if (first <= log.lastIndex()) core.becomeFollower(core.term + 1, 0n);
  extendLog(log, entries);
  core.config.trace?.(`recovered entries ${first} to ${log.lastIndex()} from a damaged log`);
}

function hasLeader({ role, leader, electionElapsed, config }: RaftCore): boolean {
  return role === "leader" || (leader !== 0n && electionElapsed < config.electionTick);
}
