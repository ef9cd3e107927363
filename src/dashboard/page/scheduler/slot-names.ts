// What instances are called on the page. A run of a schedule is known by when it was due, which its slot has in seconds.

import { formatClock, formatDate } from "../lib/format.ts";

export function slotName(slot: string): string {
  return slot.startsWith("at-") ? withTimes(slot, formatDate) : `Instance ${slot}`;
}

/** For a narrow column: the day is left out while it is today. */
export function withShortTimes(text: string): string {
  const today = new Date().setHours(0, 0, 0, 0);
  return withTimes(text, (at) => (at >= today ? formatClock(at) : formatDate(at)));
}

/** Where the worker's name stands beside the sentence already: a long one would take the whole line. */
export function withoutName(sentence: string, worker: string | undefined): string {
  const shorter = sentence.replace(
    /(?<=^| )([\w.-]+)\/(\d+|at-[\d-]+)(?=[ ,:]|$)/g,
    (all, name, slot: string) => {
      if (name !== worker) return all;
      return slot.startsWith("at-") ? `the run of ${withShortTimes(slot)}` : `instance ${slot}`;
    },
  );
  // A name keeps its letter case, even at the start of a sentence.
  if (worker === undefined || shorter.startsWith(`${worker} `)) return shorter;
  return shorter.charAt(0).toUpperCase() + shorter.slice(1);
}

function withTimes(text: string, format: (at: number) => string): string {
  return text.replace(/^at-(\d{1,12})/, (_, seconds) => format(Number(seconds) * 1000));
}
