// The Topics interface, a store of message logs. Consumers, dead letters and brokers are built on
// it and work with any implementation. A reader takes one message at a time, and the readers of a
// group share the messages.

import { inspect } from "node:util";
import { toBytes, typeName } from "../../base/encoding/to-bytes.ts";
import { parseJsonObject } from "../../base/encoding/try-parse-json.ts";
import { validateText } from "../../base/options/validate-text.ts";
import { Status, StatusError } from "../../base/status.ts";
import { headerEntries } from "../transport/calls/call-head.ts";
import type { Headers } from "../transport/transport.ts";
import { usageError } from "../usage-error.ts";

/** An encoded message, as it is published. */
export interface TopicMessage {
  /** Metadata that is delivered with the message. */
  readonly headers: Headers;
  /** The encoded payload, of at most 1 MiB. */
  readonly body: Uint8Array;
}

/** A message that a topic retains. */
export interface StoredMessage extends TopicMessage {
  /** The message's id, unique within the topic. */
  readonly id: string;
  /** The publish time, according to the publisher's wall clock. */
  readonly publishedAtMs: number;
}

/**
 * The position where reading starts: new messages only, the oldest retained message, a point in
 * time, or after a message id.
 */
export type StartAt =
  | "new"
  | "beginning"
  | Date
  | {
      /** The id of the last message to skip. */
      readonly after: string;
    };

/** A message that one reader holds exclusively within its group. */
export interface TakenMessage {
  /** The content and id of the message. */
  readonly message: StoredMessage;
  /** The delivery attempt, starting at 1. */
  readonly attempt: number;
  /** Marks the message as done. Resolves to false if it has already been reassigned. */
  settle(): Promise<boolean>;
  /** Releases the message for redelivery to any member of the group. */
  giveBack(): Promise<void>;
}

/** Takes the messages of one topic, alone or as a member of a group. */
export interface TopicReader {
  /**
   * Waits for the next message, starting with redeliveries. Calls must not overlap. Rejects when
   * `signal` aborts.
   */
  take(signal: AbortSignal): Promise<TakenMessage>;
  /** Closes the reader. Its unsettled messages are redelivered to other members of the group. */
  close(): Promise<void>;
}

/** The group and start position of `Topics.open`. */
export interface ReaderOptions {
  /**
   * The consumer group to join. Its readers share the messages, and it resumes from its last
   * position. Default: this reader receives all messages.
   */
  readonly group?: string;
  /** The start position. Ignored if the group already exists. */
  readonly from: StartAt;
}

/** Restricts the readers that receive a message of `Topics.publish`. */
export interface PublishOptions {
  /** Delivers the message only to this group. */
  readonly group?: string;
}

/** Selects the messages that `Topics.read` returns. */
export interface ReadPageOptions {
  /** The start position. For the next page, pass the last message's id as `after`. */
  readonly from: StartAt;
  /** Maximum number of messages to return. */
  readonly limit: number;
}

/**
 * A store of message logs, on which events and brokers are built. `PortalTopics` and `MemoryTopics`
 * implement it.
 */
export interface Topics {
  /** The name of the implementation, such as "memory" or "portal". */
  readonly name: string;
  /** Publishes a message. Resolves to its id once it is stored. */
  publish(topic: string, message: TopicMessage, options?: PublishOptions): Promise<string>;
  /** Opens a reader. Resolves once its start position is fixed. */
  open(topic: string, options: ReaderOptions): Promise<TopicReader>;
  /** Returns stored messages, oldest first. */
  read(topic: string, options: ReadPageOptions): Promise<readonly StoredMessage[]>;
  /** Deletes the messages with these ids, if the topic still has them. */
  remove(topic: string, ids: readonly string[]): Promise<void>;
  /** Deletes the stored state of a group that is no longer used. */
  forgetGroup(topic: string, group: string): Promise<void>;
  /** Stops background work. Close all readers first. */
  close(): Promise<void>;
}

const maxNameCharacters = 255;
const maxBodyBytes = 1024 * 1024;
const maxHeaderBytes = 16 * 1024;
/** Extra header space for the headers that a dead letter adds. */
const deadLetterHeaderBytes = 1024;
const deadInfix = "/dead/";

/** Throws INVALID_ARGUMENT if `name` is not a valid topic or group name. */
export function checkName(what: "topic" | "group", name: string): void {
  validateText(`The name of a ${what}`, name, maxNameCharacters);
}

/**
 * Like `checkName`, but allows longer names for dead-letter topics, which combine a topic and a
 * group name.
 */
export function checkTopic(name: string): void {
  const isDead = typeof name === "string" && isDeadLetterTopic(name);
  validateText("The name of a topic", name, (isDead ? 3 : 1) * maxNameCharacters);
}

/**
 * Validates a message and returns it with its body as bytes. Throws RESOURCE_EXHAUSTED if it
 * exceeds the size limits.
 */
export function checkMessage(topic: string, message: TopicMessage): TopicMessage {
  const { headers = {} } = message ?? {};
  if (message?.body === undefined) {
    const text = `Cannot publish to ${topic}: pass { headers, body }, or publish values with Events or a client`;
    throw usageError(text);
  }
  const body = toBytes(message.body, `Cannot publish to ${topic}`);
  let headerBytes = 0;
  for (const [name, value] of headerEntries(headers)) {
    if (typeof value !== "string") {
      const text = `Cannot publish to ${topic}: its header ${name} is ${typeName(value)}; pass a string`;
      throw usageError(text);
    }
    headerBytes += name.length + value.length;
  }
  if (isDeadLetterTopic(topic)) headerBytes -= deadLetterHeaderBytes;
  if (body.length <= maxBodyBytes && headerBytes <= maxHeaderBytes)
    return { headers: Object.fromEntries(headerEntries(headers)), body };
  const sizes = `${body.length} bytes of body and ${headerBytes} of headers, but only ${maxBodyBytes} and ${maxHeaderBytes} are allowed`;
  const text = `Cannot publish to ${topic}: the message has ${sizes}. Store the content elsewhere and publish a reference`;
  throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
}

/**
 * Throws INVALID_ARGUMENT for an invalid start position, from which a reader would silently receive
 * nothing.
 */
export function checkStart(from: StartAt): void {
  if (from === "new" || from === "beginning") return;
  if (from instanceof Date ? !Number.isNaN(from.getTime()) : /^\d/.test(from?.after)) return;
  const text = `Cannot read from ${inspect(from)}: pass "new", "beginning", a Date, or { after } with the id of an event`;
  throw usageError(text);
}

/** Returns the name of a group's dead-letter topic. */
export function deadLetterTopic(topic: string, group: string): string {
  checkName("group", group);
  return `${topic}${deadInfix}${group}`;
}

export function isDeadLetterTopic(topic: string): boolean {
  return topic.includes(deadInfix);
}

/**
 * Encodes a message as one value: the headers as a line of JSON, followed by the raw body. This
 * keeps stored messages human-readable.
 */
export function encodeMessage({ headers, body }: TopicMessage): Uint8Array {
  return Buffer.concat([Buffer.from(`${JSON.stringify(headers)}\n`), body]);
}

/** Decodes a message. Returns undefined if the value is malformed. */
export function decodeMessage(value: Uint8Array): TopicMessage | undefined {
  const end = value.indexOf(10);
  if (end === -1) return undefined;
  const headers = parseJsonObject(Buffer.from(value.subarray(0, end)).toString());
  if (headers === undefined) return undefined;
  if (Object.values(headers).some((text) => typeof text !== "string")) return undefined;
  // Copy the body, because `value` is a view that would keep a larger buffer alive.
  return { headers: headers as Headers, body: Uint8Array.from(value.subarray(end + 1)) };
}
