// Topics as kept logs of messages: what a store of them must do. Consumers, dead letters and brokers are built on this
// and are the same for every store. A reader takes messages one at a time; those of a group share what there is.

import { inspect } from "node:util";
import { toBytes, typeName } from "../../base/encoding/to-bytes.ts";
import { validateText } from "../../base/options/validate-text.ts";
import { Status, StatusError } from "../../base/status.ts";
import { mistake } from "../mistakes.ts";
import { headerEntries } from "../transport/calls/call-head.ts";
import type { Headers } from "../transport/transport.ts";

export interface TopicMessage {
  readonly headers: Headers;
  readonly body: Uint8Array;
}

export interface StoredMessage extends TopicMessage {
  /** Unique within the topic. */
  readonly id: string;
  /** By the publisher's clock. */
  readonly publishedAtMs: number;
}

/** Where reading begins: with what is published from now on, with all that is kept, at a time, or after a message. */
export type StartAt = "new" | "beginning" | Date | { readonly after: string };

/** A message that one reader has, and nobody else of its group. */
export interface TakenMessage {
  readonly message: StoredMessage;
  /** 1 at first. */
  readonly attempt: number;
  /** It is done. False: too late, somebody else was given it. */
  settle(): Promise<boolean>;
  /** It comes again, to whoever of the group asks first. */
  giveBack(): Promise<void>;
}

export interface TopicReader {
  /** Waits for the next message, those that were given back first. One call at a time. Rejects when `signal` aborts. */
  take(signal: AbortSignal): Promise<TakenMessage>;
  /** What it has and did not settle comes again to others of its group. */
  close(): Promise<void>;
}

export interface ReaderOptions {
  /** Readers of one group share the messages, and the group goes on where it was. Default: this reader gets all. */
  readonly group?: string;
  /** Of no meaning for a group that is there already. */
  readonly from: StartAt;
}

export interface PublishOptions {
  /** Only for readers of this group. */
  readonly group?: string;
}

export interface ReadPageOptions {
  readonly from: StartAt;
  readonly limit: number;
}

export interface Topics {
  /** "memory", "portal". */
  readonly name: string;
  /** Resolves to the message's id when it is kept. */
  publish(topic: string, message: TopicMessage, options?: PublishOptions): Promise<string>;
  /** Resolves when it is certain where the reader begins. */
  open(topic: string, options: ReaderOptions): Promise<TopicReader>;
  /** What is kept now, oldest first. */
  read(topic: string, options: ReadPageOptions): Promise<readonly StoredMessage[]>;
  remove(topic: string, ids: readonly string[]): Promise<void>;
  /** For a group that will not come again: what it has not read is not kept for it any longer. */
  forgetGroup(topic: string, group: string): Promise<void>;
  /** Ends what goes on in the background. Close the readers before. */
  close(): Promise<void>;
}

const maxNameCharacters = 255;
const maxBodyBytes = 1024 * 1024;
const maxHeaderBytes = 16 * 1024;
/** Room for what a dead letter says beside the headers that it had. */
const deadLetterHeaderBytes = 1024;
const deadInfix = "/dead/";

/** Throws INVALID_ARGUMENT for a topic or group that no store takes. */
export function checkName(what: "topic" | "group", name: string): void {
  validateText(`The name of a ${what}`, name, maxNameCharacters);
}

/** As `checkName`. The dead letters of a group are named after both their topic and the group. */
export function checkTopic(name: string): void {
  const isDead = typeof name === "string" && isDeadLetterTopic(name);
  validateText("The name of a topic", name, (isDead ? 3 : 1) * maxNameCharacters);
}

/** The message with its body as bytes. Throws RESOURCE_EXHAUSTED for what is larger than every store takes. */
export function checkMessage(topic: string, message: TopicMessage): TopicMessage {
  const { headers = {} } = message ?? {};
  if (message?.body === undefined) {
    const text = `Cannot publish to ${topic}: give { headers, body }, or publish values with Events or a client`;
    throw mistake(text);
  }
  const body = toBytes(message.body, `Cannot publish to ${topic}`);
  let headerBytes = 0;
  for (const [name, value] of headerEntries(headers)) {
    if (typeof value !== "string") {
      const text = `Cannot publish to ${topic}: its header ${name} is ${typeName(value)}; give text`;
      throw mistake(text);
    }
    headerBytes += name.length + value.length;
  }
  if (isDeadLetterTopic(topic)) headerBytes -= deadLetterHeaderBytes;
  if (body.length <= maxBodyBytes && headerBytes <= maxHeaderBytes)
    return { headers: Object.fromEntries(headerEntries(headers)), body };
  const sizes = `${body.length} bytes and ${headerBytes} of headers, ${maxBodyBytes} and ${maxHeaderBytes} are allowed`;
  const text = `Cannot publish to ${topic}: the message has ${sizes}. Publish where its content is instead`;
  throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
}

/** Throws INVALID_ARGUMENT for what is no place to begin: a reader would get nothing, without a word. */
export function checkStart(from: StartAt): void {
  if (from === "new" || from === "beginning") return;
  if (from instanceof Date ? !Number.isNaN(from.getTime()) : /^\d/.test(from?.after)) return;
  const text = `Cannot read from ${inspect(from)}: give "new", "beginning", a Date, or { after } with the id of an event`;
  throw mistake(text);
}

/** Where the dead letters of a group are. */
export function deadLetterTopic(topic: string, group: string): string {
  checkName("group", group);
  return `${topic}${deadInfix}${group}`;
}

export function isDeadLetterTopic(topic: string): boolean {
  return topic.includes(deadInfix);
}
