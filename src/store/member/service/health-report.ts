// The report in which a member describes its health to its peers. It travels in the fields of a Raft
// message, but never reaches the Raft core.

import { makeMessage } from "../../raft/make-message.ts";
import { type Message, MessageType } from "../../raft/message.ts";

export interface HealthReport {
  /** True if the member has started and has no fault of its own. */
  readonly isWell: boolean;
  /** True if the member has just heard from its leader or, as the leader, from a quorum. */
  readonly isInTouch: boolean;
  /** True if the member is out of service, and its fault persists. */
  readonly isOutOfService: boolean;
  /** True if the member is out of service and cannot answer in time. */
  readonly sendsAway: boolean;
  readonly appliedIndex: number;
  /** The bytes that writes may take before they reach the headroom of the member's disk. */
  readonly spareBytes: number;
  /** The longest recent stall of the member's disk, or 0 if it has been prompt since. */
  readonly stallMs: number;
}

export interface Exchange {
  /** A report with the purpose `ask` is answered at once. */
  readonly purpose: "notify" | "ask" | "answer";
  /** The time of the question on its sender's clock. An answer repeats it. */
  readonly askedMs: number;
  /** True if the sender leads, and has stopped getting the recipient's responses. */
  readonly missesRecipient: boolean;
}

const Flag = {
  inTouch: 1n,
  sendsAway: 2n,
  notify: 0n,
  ask: 4n,
  answer: 8n,
  outOfService: 16n,
  missesRecipient: 32n,
} as const;

export function encodeReport(
  report: HealthReport,
  { purpose, askedMs, missesRecipient }: Exchange,
  route: Pick<Message, "to" | "from">,
): Message {
  const message = makeMessage(MessageType.healthReport, route.to, route.from);
  message.reject = !report.isWell;
  message.vote =
    Flag[purpose] |
    (missesRecipient ? Flag.missesRecipient : 0n) |
    (report.isInTouch ? Flag.inTouch : 0n) |
    (report.isOutOfService ? Flag.outOfService : 0n) |
    (report.sendsAway ? Flag.sendsAway : 0n);
  message.index = report.appliedIndex;
  message.commit = toUnsigned(report.spareBytes);
  message.logTerm = toUnsigned(report.stallMs);
  message.rejectHint = toUnsigned(askedMs);
  return message;
}

export function decodeReport(message: Message): HealthReport & Exchange {
  const has = (flag: keyof typeof Flag) => (message.vote & Flag[flag]) !== 0n;
  return {
    isWell: !message.reject,
    isInTouch: has("inTouch"),
    isOutOfService: has("outOfService"),
    sendsAway: has("sendsAway"),
    appliedIndex: message.index,
    spareBytes: message.commit,
    stallMs: message.logTerm,
    purpose: has("ask") ? "ask" : has("answer") ? "answer" : "notify",
    askedMs: message.rejectHint,
    missesRecipient: has("missesRecipient"),
  };
}

function toUnsigned(value: number): number {
  return Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, Math.floor(value)));
}
