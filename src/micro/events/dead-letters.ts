// Messages that failed too often: each group of a topic has a topic for them, which is read like any other. They carry
// in their headers where they come from and why.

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

/** Gives the dead letters of a group to the group again, and to no other. Resolves to how many there were. */
export async function replayDeadLetters(
  topics: Topics,
  topic: string,
  group: string,
): Promise<number> {
  const from = deadLetterTopic(topic, group);
  // Only those that are there now: what fails again comes back, and would go round for ever.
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
