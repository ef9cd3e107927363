// A set of revisions, written as numbers and inclusive ranges such as "41 43-47".

import { UsageError } from "../../base/operation-error.ts";

export class RevisionList {
  /** Ascending ranges that neither overlap nor touch. */
  readonly #ranges: { readonly first: number; last: number }[] = [];

  /** Throws a UsageError for a word that is neither a revision that can be undone nor a range. */
  static parse(words: readonly string[]): RevisionList {
    const ranges = words.map((word) => {
      const [, from, to = from] = /^(\d{1,16})(?:-(\d{1,16}))?$/.exec(word) ?? [];
      const [first, last] = [Number(from), Number(to)];
      if (!Number.isSafeInteger(last) || first > last) {
        const hint =
          "pass a number such as 42 or a range such as 42-45, and select keys with --prefix or --only-key";
        throw new UsageError(`"${word}" is not a revision`, hint);
      }
      if (first < 2)
        throw new UsageError(`revision ${first} has no changes`, "the first change has revision 2");
      return { first, last };
    });
    const list = new RevisionList();
    for (const { first, last } of ranges.sort((a, b) => a.first - b.first)) list.add(first, last);
    return list;
  }

  /** The lowest revision, or 0 if the list is empty. */
  get first(): number {
    return this.#ranges[0]?.first ?? 0;
  }

  get last(): number {
    return this.#ranges.at(-1)?.last ?? 0;
  }

  /** Ranges must be added in the order of their first revisions. */
  add(first: number, last = first): void {
    const previous = this.#ranges.at(-1);
    if (previous && first <= previous.last + 1) previous.last = Math.max(previous.last, last);
    else this.#ranges.push({ first, last });
  }

  has(revision: number): boolean {
    let [low, high] = [0, this.#ranges.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const { first, last } = this.#ranges[middle] as { first: number; last: number };
      if (revision < first) high = middle;
      else if (revision > last) low = middle + 1;
      else return true;
    }
    return false;
  }

  toString(): string {
    return this.#ranges
      .map(({ first, last }) => (first === last ? first : `${first}-${last}`))
      .join(" ");
  }
}
