// A red-black interval tree with the same shape as etcd's. It is used only to decide whether an
// inverted range (one whose end is not above its start) is permitted, because etcd's answer depends
// on the shape of its tree.
//
// An inverted range contains no keys, but the answer decides whether a whole transaction is
// applied. In a cluster that includes etcd members, all members must therefore give the same
// answer.

export interface KeyRange {
  readonly start: string;
  /** The exclusive end, or "" if the range is unbounded. */
  readonly end: string;
}

interface Node {
  readonly range: KeyRange;
  /** The greatest end of any range in this subtree. */
  max: string;
  parent: Node | undefined;
  readonly children: [lower: Node | undefined, upper: Node | undefined];
  isRed: boolean;
}

type Side = 0 | 1;

export class RangeTree {
  #root: Node | undefined;

  /**
   * Builds the tree. `ranges` must be in etcd's insertion order: role by role, with each role's
   * permissions in stored order.
   */
  constructor(ranges: Iterable<KeyRange>) {
    for (const range of ranges) this.#insert(range);
    setMax(this.#root);
  }

  /**
   * Returns whether etcd's search for the inverted range [start, end) finds a range that contains
   * `start`.
   */
  containsInverted(start: string, end: string): boolean {
    return search(this.#root, start, end);
  }

  #insert(range: KeyRange): void {
    const node: Node = {
      range,
      max: range.end,
      parent: undefined,
      children: [undefined, undefined],
      isRed: true,
    };
    let side: Side = 0;
    for (let next = this.#root; next; next = next.children[side]) {
      node.parent = next;
      const order = compare(range.start, next.range.start) || compare(range.end, next.range.end);
      side = order < 0 ? 0 : 1;
    }
    if (node.parent) node.parent.children[side] = node;
    else this.#root = node;
    this.#balance(node);
  }

  /** Restores the red-black invariants after an insertion. */
  #balance(inserted: Node): void {
    let node = inserted;
    while (node.parent?.isRed) {
      // The red parent cannot be the root, so a grandparent exists.
      const grandparent = node.parent.parent as Node;
      const side = sideOf(node.parent);
      const other: Side = side === 0 ? 1 : 0;
      const uncle = grandparent.children[other];
      if (uncle?.isRed) {
        uncle.isRed = false;
        node.parent.isRed = false;
        grandparent.isRed = true;
        node = grandparent;
        continue;
      }
      if (sideOf(node) === other) {
        node = node.parent;
        this.#rotate(node, side);
      }
      (node.parent as Node).isRed = false;
      grandparent.isRed = true;
      this.#rotate(grandparent, other);
    }
    (this.#root as Node).isRed = false;
  }

  /** Rotates `node` down to `side`. Its child on the other side takes its place. */
  #rotate(node: Node, side: Side): void {
    const other: Side = side === 0 ? 1 : 0;
    const child = node.children[other] as Node;
    const inner = child.children[side];
    node.children[other] = inner;
    if (inner) inner.parent = node;
    child.parent = node.parent;
    if (node.parent) node.parent.children[sideOf(node)] = child;
    else this.#root = child;
    child.children[side] = node;
    node.parent = child;
  }
}

function sideOf(node: Node): Side {
  return node.parent?.children[0] === node ? 0 : 1;
}

function setMax(node: Node | undefined): void {
  if (!node) return;
  for (const child of node.children) {
    setMax(child);
    if (child && compare(child.max, node.max) > 0) node.max = child.max;
  }
}

function search(node: Node | undefined, start: string, end: string): boolean {
  if (!node) return false;
  const [lower, upper] = node.children;
  const { range, max } = node;
  if (compare(start, range.start) < 0) return search(lower, start, end);
  if (compare(start, range.end) < 0) return true;
  // etcd prunes the search as if the range were not inverted, so it can skip a subtree that
  // contains `start`.
  const isPruned = compare(max, start) <= 0 || compare(range.start, end) >= 0;
  return !isPruned && (search(lower, start, end) || search(upper, start, end));
}

/** Compares keys in byte order, with "" above every key. */
function compare(a: string, b: string): number {
  if (a === b) return 0;
  if (a === "") return 1;
  if (b === "") return -1;
  return a < b ? -1 : 1;
}
