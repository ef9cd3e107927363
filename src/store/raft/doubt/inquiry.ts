// The inquiry that a member in doubt sends to its peers, and their report. Both travel in the
// context of pre-vote messages, as a tag followed by 64-bit big-endian integers. An inquiry has a
// past term, so a peer that does not know the tag rejects it and thereby reveals its own term. The
// absences and the joiners of a report travel as the message's entries, which release 0.3.0 ignores.

import { viewOf } from "../../../base/bytes.ts";
import type { Message } from "../message.ts";
import type { LogPosition } from "../raft-log.ts";
import { EntryType } from "../types.ts";
import { type Absences, noAbsences } from "./absences.ts";
import type { Span } from "./remnants.ts";

export interface Inquiry {
  /** Identifies the sender's current run, so that it can ignore reports to an earlier one. */
  readonly nonce: number;
  /** The sender's real term. */
  readonly term: number;
  /** The term of the entry that precedes the remnants in the message, if it has any. */
  readonly previousTerm: number;
}

export interface Report {
  readonly nonce: number;
  /** The end of the log. */
  readonly last: LogPosition;
  /** A position that the log is known to have reached. It is beyond `last` after damage. */
  readonly held: LogPosition;
  /** The highest index and the highest term of the entries that are known to be committed. */
  readonly commit: number;
  readonly commitTerm: number;
  /** The latest term that the sender has led since it started, or 0. */
  readonly ledTerm: number;
  /** The index as of which `voters` is valid. */
  readonly applied: number;
  readonly voters: readonly bigint[];
  /** See joiners.ts. */
  readonly joiners: readonly bigint[];
  readonly spans: readonly Span[];
  readonly absences: Absences;
}

/** The fields of a message that hold a report. */
export type EncodedReport = Pick<Message, "context" | "entries">;

/** "LogQuery", "LogState", "Absences" and "NewVoter" in ASCII. */
const inquiryTag = 0x4c6f_6751_7565_7279n;
const reportTag = 0x4c6f_6753_7461_7465n;
const absencesTag = 0x4162_7365_6e63_6573n;
const joinersTag = 0x4e65_7756_6f74_6572n;
const reportHeadFields = 10;
/** Limits a report to about 100 kB. A log has a span for each gap and each term beyond one. */
const maxSpans = 4096;
const maxFields = 4 * maxSpans;

export function encodeInquiry({ nonce, term, previousTerm }: Inquiry): Uint8Array {
  return pack([inquiryTag, nonce, term, previousTerm]);
}

export function decodeInquiry(context: Uint8Array): Inquiry | undefined {
  const [nonce = 0, term = 0, previousTerm] = unpack(inquiryTag, context).map(Number);
  if (previousTerm === undefined || !Number.isSafeInteger(term)) return undefined;
  return { nonce, term, previousTerm };
}

export function encodeReport(report: Report): EncodedReport {
  const { nonce, last, held, commit, commitTerm, ledTerm, applied, voters, spans } = report;
  const head = [
    nonce,
    last.index,
    last.term,
    held.index,
    held.term,
    commit,
    commitTerm,
    ledTerm,
    applied,
  ];
  const tail = spans.slice(0, maxSpans).flat();
  const { term, isCurrent, matches } = report.absences;
  const absences = pack([absencesTag, term, Number(isCurrent), ...[...matches].flat()]);
  const extras = [absences, pack([joinersTag, ...report.joiners])];
  return {
    context: pack([reportTag, ...head, voters.length, ...voters, ...tail]),
    entries: extras.map((data) => ({ term: 0, index: 0, type: EntryType.normal, data })),
  };
}

export function decodeReport({ context, entries }: EncodedReport): Report | undefined {
  const fields = unpack(reportTag, context);
  if (fields.length < reportHeadFields) return undefined;
  let at = 0;
  const next = () => Number(fields[at++]);
  const position = () => ({ index: next(), term: next() });
  const log = { nonce: next(), last: position(), held: position(), commit: next() };
  const [commitTerm, ledTerm, applied, voterCount] = [next(), next(), next(), next()];
  const voters = fields.slice(at, at + voterCount);
  const spans: Span[] = [];
  for (at += voterCount; at + 3 <= fields.length; ) spans.push([next(), next(), next()]);
  const absences = entries[0] ? decodeAbsences(entries[0].data) : noAbsences;
  const joiners = entries[1] ? unpack(joinersTag, entries[1].data) : [];
  return { ...log, commitTerm, ledTerm, applied, voters, joiners, spans, absences };
}

function decodeAbsences(data: Uint8Array): Absences {
  const [term = 0n, isCurrent, ...pairs] = unpack(absencesTag, data);
  const matches = new Map<bigint, number>();
  for (let at = 0; at + 2 <= pairs.length; at += 2)
    matches.set(pairs[at] as bigint, Number(pairs[at + 1]));
  return { term: Number(term), matches, isCurrent: isCurrent === 1n };
}

function pack(fields: readonly (number | bigint)[]): Uint8Array {
  const bytes = new Uint8Array(8 * fields.length);
  const view = viewOf(bytes);
  for (const [at, field] of fields.entries()) view.setBigUint64(8 * at, BigInt(field));
  return bytes;
}

/** Returns the fields after the tag, or none if the context has another form. */
function unpack(tag: bigint, context: Uint8Array): bigint[] {
  const length = context.length / 8 - 1;
  if (!Number.isInteger(length) || length < 1 || length > maxFields) return [];
  const view = viewOf(context);
  if (view.getBigUint64(0) !== tag) return [];
  return Array.from({ length }, (_, at) => view.getBigUint64(8 * (at + 1)));
}
