// Which key holds what of a topic. Names of messages begin with the time of publishing, so
// that the oldest are one range; their order is that of their creation in the store, which has no two at once.
//
//   <topic>/log/<time>-<chance>[@<group>]     a message: its headers as a line of JSON, then the body
//   <topic>/groups/<group>/at                 the revision up to which the group has settled everything
//   <topic>/groups/<group>/claims/<revision>  what the group knows of the message that was created then
//   <topic>/groups/<group>/members/<id>       on its lease: who is there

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

  /** No message of this time or later is below it. */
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

/** Texts of revisions are in the order of the revisions. */
export function revisionText(revision: number): string {
  return String(revision).padStart(revisionDigits, "0");
}

export function timeOf(id: string): number {
  return Number(id.slice(0, timeDigits));
}

/** Whether a message with this key or id is for readers of `group`. */
export function isFor(key: string, group: string | undefined): boolean {
  const at = key.lastIndexOf("@");
  return at === -1 || (group !== undefined && key.slice(at + 1) === encodeURIComponent(group));
}
