// Dead letters are messages that failed too often. Each consumer group has its own dead-letter
// topic, which can be read like any other topic. Headers record each message's original id,
// attempts and error.

import { errorText } from "../../base/error-text.ts";
import type { TakenMessage, TopicMessage, Topics } from "./topics.ts";
import { deadLetterTopic, type StartAt } from "./topics.ts";

const headerPrefix = "dead-letter-";
const maxErrorCharacters = 500;
const pageLetters = 100;

export function deadLetter(
  topic: string,
  group: string,
  { message, attempt }: TakenMessage,
  error: unknown,
): { readonly topic: string; readonly message: TopicMessage } {
  const text = errorText(error);
  const headers = {
    ...message.headers,
    [`${headerPrefix}id`]: message.id,
    [`${headerPrefix}attempts`]: String(attempt),
    [`${headerPrefix}error`]: text.slice(0, maxErrorCharacters).replaceAll(/[^ -~]/g, "?"),
  };
  return { topic: deadLetterTopic(topic, group), message: { headers, body: message.body } };
}

/** Republishes a group's dead letters to that group only. Resolves to the number replayed. */
export async function replayDeadLetters(
  topics: Topics,
  topic: string,
  group: string,
): Promise<number> {
  const from = deadLetterTopic(topic, group);
  // Replay only the current dead letters. A message that fails again returns to this topic and
  // would otherwise loop forever.
  const ids = new Set<string>();
  for (let start: StartAt = "beginning"; ; ) {
    const page = await topics.read(from, { from: start, limit: pageLetters });
    const last = page.at(-1);
    for (const { id } of page) ids.add(id);
    if (last === undefined || page.length < pageLetters) break;
    start = { after: last.id };
  }
  let count = 0;
  for (;;) {
    const page = await topics.read(from, { from: "beginning", limit: pageLetters });
    const letters = page.filter(({ id }) => ids.has(id));
    if (letters.length === 0) return count;
    for (const { id, headers, body } of letters) {
      const own = Object.entries(headers).filter(([name]) => !name.startsWith(headerPrefix));
      await topics.publish(topic, { headers: Object.fromEntries(own), body }, { group });
      await topics.remove(from, [id]);
      count++;
    }
  }
}
