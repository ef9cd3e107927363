// The key layout of a topic. A message's key starts with its publish time, so a time span is a key
// range. Messages are ordered by create revision, which is unique.
//
//     <topic>/log/<time>-<random>[@<group>]     a message: a line of JSON headers, then the body
//     <topic>/resent/<message id>               marks a message that was sent twice (put-message.ts)
//     <topic>/groups/<group>/at                 the acknowledgement floor, as a revision
//     <topic>/groups/<group>/claims/<revision>  the claim on the message with that create revision
//     <topic>/groups/<group>/members/<id>       a live member, attached to its lease

import { randomBytes } from "node:crypto";

const timeDigits = 14;
const revisionDigits = 16;

export class TopicKeys {
  readonly log: string;
  readonly groups: string;
  readonly #topic: string;

  constructor(topic: string) {
    this.#topic = encodeURIComponent(topic);
    this.log = `${this.#topic}/log/`;
    this.groups = `${this.#topic}/groups/`;
  }

  newMessage(nowMs: number, group: string | undefined): string {
    const target = group === undefined ? "" : `@${encodeURIComponent(group)}`;
    return `${this.since(nowMs)}-${randomBytes(8).toString("hex")}${target}`;
  }

  message(id: string): string {
    return this.log + id;
  }

  resent(id: string): string {
    return `${this.#topic}/resent/${id}`;
  }

  /** Returns the lower bound of the keys of messages published at or after `timeMs`. */
  since(timeMs: number): string {
    return this.log + String(Math.max(0, Math.floor(timeMs))).padStart(timeDigits, "0");
  }

  group(group: string): GroupKeys {
    return new GroupKeys(`${this.groups}${encodeURIComponent(group)}/`);
  }
}

export class GroupKeys {
  readonly prefix: string;
  readonly at: string;
  readonly claims: string;
  readonly members: string;

  constructor(prefix: string) {
    this.prefix = prefix;
    this.at = `${prefix}at`;
    this.claims = `${prefix}claims/`;
    this.members = `${prefix}members/`;
  }

  claimOn(revision: number): string {
    return this.claims + revisionText(revision);
  }

  member(id: string): string {
    return this.members + id;
  }
}

/** Formats a revision with zero padding, so that string order matches numeric order. */
export function revisionText(revision: number): string {
  return String(revision).padStart(revisionDigits, "0");
}

export function timeOf(id: string): number {
  return Number(id.slice(0, timeDigits));
}

/** Reports whether the message with this key or id should be delivered to `group`. */
export function isFor(key: string, group: string | undefined): boolean {
  const at = key.lastIndexOf("@");
  return at === -1 || (group !== undefined && key.slice(at + 1) === encodeURIComponent(group));
}
