// Converts between values and broker messages. Values are JSON by default, and the receiver
// validates them against the topic's schema.

import { isBytes, typeName } from "../../base/encoding/to-bytes.ts";
import { Status, StatusError } from "../../base/status.ts";
import { bytesCodec, type Codec, textCodec } from "../codec/codec.ts";
import { standardCodecs } from "../codec/codecs.ts";
import { jsonCodec } from "../codec/json-codec.ts";
import { checkReceived } from "../contract/check-received.ts";
import type { Topic } from "../contract/contract.ts";
import type { Headers } from "../transport/transport.ts";
import { usageError } from "../usage-error.ts";
import type { Broker, BrokerMessage } from "./broker.ts";

const defaultType = "application/json";

export function topicOf<Value>(topic: string | Topic<Value>): Topic<Value> {
  if (typeof topic === "string") return { name: topic };
  if (typeof topic?.name === "string") return topic;
  const text = `Cannot use ${typeName(topic)} as a topic: pass its name or the result of defineTopic`;
  throw usageError(text);
}

/** Encodes and publishes `value`. Rejects with FAILED_PRECONDITION if there is no broker. */
export async function publishTo<Value>(
  broker: Broker | undefined,
  topic: string | Topic<Value>,
  value: Value,
  headers: Headers,
): Promise<void> {
  const { name } = topicOf(topic);
  const message = writeMessage(value, { "content-type": defaultType, ...headers });
  await requireBroker(broker, name).publish(name, message);
}

/**
 * Encodes a value. Strings and bytes are sent unchanged unless the "content-type" header specifies
 * JSON. Other values are always encoded as JSON.
 */
export function writeMessage(value: unknown, headers: Headers): BrokerMessage {
  const own = isBytes(value) ? bytesCodec : typeof value === "string" ? textCodec : jsonCodec;
  const codec = codecOf(headers) === jsonCodec ? jsonCodec : own;
  return { headers, body: codec.encode(value) };
}

/**
 * Returns the codec for the content type. An unknown type falls back to text or bytes, so that the
 * message is not dropped.
 */
function codecOf({ "content-type": contentType = defaultType }: Headers): Codec {
  const type = String(contentType);
  const known = standardCodecs.find(type);
  if (known !== undefined) return known;
  if (/[/+]json\s*(;|$)/i.test(type)) return jsonCodec;
  return /^text\//i.test(type) ? textCodec : bytesCodec;
}

export function requireBroker(broker: Broker | undefined, topic: string): Broker {
  if (broker !== undefined) return broker;
  const text = `Cannot publish or subscribe to ${topic}: the broker option is not set`;
  throw new StatusError(Status.FAILED_PRECONDITION, text, { notExecuted: true });
}

/**
 * Decodes and validates a message. Rejects with INVALID_ARGUMENT if it is malformed or does not
 * match the topic's schema.
 */
export async function readMessage<Value>(
  topic: string | Topic<Value>,
  message: BrokerMessage,
): Promise<Value> {
  const { name, schema } = topicOf(topic);
  const value = codecOf(message.headers).decode(message.body);
  const what = `A message of ${name} is not valid`;
  return (await checkReceived(schema, value, Status.INVALID_ARGUMENT, what)) as Value;
}
