// etcd's interval tree, for the one question whose answer depends on the tree's shape: whether a range that ends
// before it begins is permitted. It holds no key, but a transaction that names one is carried out or refused as a whole,
// so in a cluster with etcd members all have to answer alike.

export interface KeyRange {
  readonly start: string;
  /** Exclusive; "": open. */
  readonly end: string;
}

interface Node {
  readonly range: KeyRange;
  /** The last end of all ranges in the subtree. */
  max: string;
  parent: Node | undefined;
  readonly children: [lower: Node | undefined, upper: Node | undefined];
  isRed: boolean;
}

type Side = 0 | 1;

export class RangeTree {
  #root: Node | undefined;

  /** In the order in which etcd puts them in: role by role, each role's permissions as they are stored. */
  constructor(ranges: Iterable<KeyRange>) {
    for (const range of ranges) this.#insert(range);
    setMax(this.#root);
  }

  /** Whether etcd finds a range around `start` when it looks for one from `start` to an `end` that is not above it. */
  holdsBackwards(start: string, end: string): boolean {
    return finds(this.#root, start, end);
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

  /** As in every red-black tree: no two red nodes in line, as many black ones on each way down. */
  #balance(inserted: Node): void {
    let node = inserted;
    while (node.parent?.isRed) {
      // A red node has a parent, since the root is black.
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

  /** Moves a node down to `side`; its child on the other side takes its place. */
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

function finds(node: Node | undefined, start: string, end: string): boolean {
  if (!node) return false;
  const [lower, upper] = node.children;
  const { range, max } = node;
  if (compare(start, range.start) < 0) return finds(lower, start, end);
  if (compare(start, range.end) < 0) return true;
  // What lies beside a range between `end` and `start` is passed over: etcd compares what it looks for as if it
  // went forwards.
  const isPassedOver = compare(max, start) <= 0 || compare(range.start, end) >= 0;
  return !isPassedOver && (finds(lower, start, end) || finds(upper, start, end));
}

/** By bytes; "" is behind everything. */
function compare(a: string, b: string): number {
  if (a === b) return 0;
  if (a === "") return 1;
  if (b === "") return -1;
  return a < b ? -1 : 1;
}
