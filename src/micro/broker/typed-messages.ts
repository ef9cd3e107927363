// Messages of a broker as values: JSON, checked by the topic's schema where they arrive.

import { typeName } from "../../base/given-bytes.ts";
import { Status, StatusError } from "../../base/status.ts";
import { standardCodecs } from "../codec/codecs.ts";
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
  const body = standardCodecs.of(defaultType).encode(value);
  await needBroker(broker, name).publish(name, {
    headers: { "content-type": defaultType, ...headers },
    body,
  });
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
  const codec = standardCodecs.of(message.headers["content-type"] ?? defaultType);
  const value = codec.decode(message.body);
  const what = `A message of ${name} is not valid`;
  return (await checkReceived(schema, value, Status.INVALID_ARGUMENT, what)) as Value;
}
