// The states that one key has passed through, according to the members.
//
// A write that combines several updates is split into one state for each of them. All but the last
// get a position between the previous revision and the write's own.

import type { ObservedEvent } from "../checkers/history.ts";
import { type Call, tagsOf } from "./call-history.ts";

export interface KeyState {
  /** The revision, or a fraction below it. */
  readonly position: number;
  /** The stored value, or undefined if the key is missing. */
  readonly value: string | undefined;
  readonly tags: string;
  /** The call whose tag is the last in the value. */
  readonly writer?: Call | undefined;
  readonly previous?: KeyState;
}

export class KeyTimeline {
  readonly states: KeyState[] = [{ position: 0, value: undefined, tags: "" }];

  constructor(events: readonly ObservedEvent[], calls: readonly Call[]) {
    for (const { revision, kv } of events) {
      const [before = [], after = []] = [this.last.tags, tagsOf(kv?.value)].map((tags) =>
        tags.split(/(?=#)/),
      );
      let kept = 0;
      while (kept < after.length - 1 && before[kept] === after[kept]) kept++;
      for (let length = kept + 1; length <= after.length; length++) {
        this.states.push({
          position: revision - 1 + length / after.length,
          value: kv?.value,
          tags: after.slice(0, length).join(""),
          writer: calls.find(({ tag }) => tag === after[length - 1]),
          previous: this.last,
        });
      }
    }
  }

  get last(): KeyState {
    return this.states.at(-1) as KeyState;
  }

  at(position: number): KeyState {
    return this.states.findLast((state) => state.position <= position) as KeyState;
  }

  /** Returns the first position after `from` at which a matching state begins, or Infinity. */
  nextChange(from: number, matches: (state: KeyState) => boolean): number {
    return (
      this.states.find((state) => state.position > from && matches(state))?.position ?? Infinity
    );
  }

  /** Like `nextChange`, but returns `from` if the state at that position matches. */
  nextMatch(from: number, matches: (state: KeyState) => boolean): number {
    return matches(this.at(from)) ? from : this.nextChange(from, matches);
  }
}
