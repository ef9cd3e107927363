// Messages of a broker as values: JSON, checked by the topic's schema where they arrive.

import { isBytes, typeName } from "../../base/encoding/to-bytes.ts";
import { Status, StatusError } from "../../base/status.ts";
import { bytesCodec } from "../codec/bytes-codec.ts";
import type { Codec } from "../codec/codec.ts";
import { standardCodecs } from "../codec/codecs.ts";
import { jsonCodec } from "../codec/json-codec.ts";
import { textCodec } from "../codec/text-codec.ts";
import { checkReceived } from "../contract/check-received.ts";
import type { Topic } from "../contract/topic.ts";
import type { Headers } from "../transport/transport.ts";
import type { Broker, BrokerMessage } from "./broker.ts";

const defaultType = "application/json";

export function topicOf<Value>(topic: string | Topic<Value>): Topic<Value> {
  if (typeof topic === "string") return { name: topic };
  if (typeof topic?.name === "string") return topic;
  const text = `Cannot use ${typeName(topic)} as a topic: give its name, or what defineTopic gives`;
  throw new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
}

/** Rejects with FAILED_PRECONDITION when there is no broker. */
export async function publishTo<Value>(
  broker: Broker | undefined,
  topic: string | Topic<Value>,
  value: Value,
  headers: Headers,
): Promise<void> {
  const { name } = topicOf(topic);
  const message = writeMessage(value, { "content-type": defaultType, ...headers });
  await needBroker(broker, name).publish(name, message);
}

/** Text and bytes go as they are unless the header "content-type" names JSON. All else is JSON under any type. */
export function writeMessage(value: unknown, headers: Headers): BrokerMessage {
  const own = isBytes(value) ? bytesCodec : typeof value === "string" ? textCodec : jsonCodec;
  const codec = codecOf(headers) === jsonCodec ? jsonCodec : own;
  return { headers, body: codec.encode(value) };
}

/** What is of a type that no codec knows is given out as text or as bytes, not thrown away. */
function codecOf({ "content-type": given = defaultType }: Headers): Codec {
  const type = String(given);
  const known = standardCodecs.find(type);
  if (known !== undefined) return known;
  if (/[/+]json\s*(;|$)/i.test(type)) return jsonCodec;
  return /^text\//i.test(type) ? textCodec : bytesCodec;
}

export function needBroker(broker: Broker | undefined, topic: string): Broker {
  if (broker !== undefined) return broker;
  const text = `Cannot publish or hear ${topic}: no broker was given in the options`;
  throw new StatusError(Status.FAILED_PRECONDITION, text, { notExecuted: true });
}

/** Rejects with INVALID_ARGUMENT when it can not be read, or is not what the topic's schema allows. */
export async function readMessage<Value>(
  topic: string | Topic<Value>,
  message: BrokerMessage,
): Promise<Value> {
  const { name, schema } = topicOf(topic);
  const value = codecOf(message.headers).decode(message.body);
  const what = `A message of ${name} is not valid`;
  return (await checkReceived(schema, value, Status.INVALID_ARGUMENT, what)) as Value;
}
