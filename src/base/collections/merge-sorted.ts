// A k-way merge of sorted sequences, using a binary heap of their next items.

interface Source<Item> {
  readonly rest: Iterator<Item>;
  head: Item;
}

/**
 * Yields the items of all sources in order. A source is advanced only after the caller has finished
 * with its previous item.
 */
export function* mergeSorted<Item>(
  sources: readonly Iterable<Item>[],
  compare: (a: Item, b: Item) => number,
): Generator<Item, undefined> {
  const heap: Source<Item>[] = [];
  for (const source of sources) {
    const rest = source[Symbol.iterator]();
    const first = rest.next();
    if (!first.done) heap.push({ rest, head: first.value });
  }
  for (let at = heap.length >> 1; at >= 0; at--) siftDown(heap, at, compare);
  for (let least = heap[0]; least; least = heap[0]) {
    yield least.head;
    const next = least.rest.next();
    if (!next.done) least.head = next.value;
    else if (heap.length === 1) return;
    else heap[0] = heap.pop() as Source<Item>;
    siftDown(heap, 0, compare);
  }
}

function siftDown<Item>(
  heap: Source<Item>[],
  at: number,
  compare: (a: Item, b: Item) => number,
): void {
  for (let child = 2 * at + 1; child < heap.length; at = child, child = 2 * at + 1) {
    const right = heap[child + 1];
    if (right && compare(right.head, (heap[child] as Source<Item>).head) < 0) child++;
    const upper = heap[at] as Source<Item>;
    const lower = heap[child] as Source<Item>;
    if (compare(upper.head, lower.head) <= 0) return;
    heap[at] = lower;
    heap[child] = upper;
  }
}
