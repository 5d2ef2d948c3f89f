/**
 * A binary min-heap from which any item can be removed in logarithmic time.
 *
 * Invariant: items are ordered by priority, and items with the same priority in insertion order.
 */

/** The handle with which an item is removed. */
export interface HeapNode<Item> {
  readonly item: Item;
  readonly priority: number;
  readonly sequence: number;
  /** Its position in the heap, or -1 once it has been removed. */
  at: number;
}

export class Heap<Item> {
  private nodes: HeapNode<Item>[] = [];
  private sequence = 0;

  get size(): number {
    return this.nodes.length;
  }

  get first(): HeapNode<Item> | undefined {
    return this.nodes[0];
  }

  add(priority: number, item: Item): HeapNode<Item> {
    const node = { item, priority, sequence: this.sequence++, at: this.nodes.length };
    this.nodes.push(node);
    this.place(node, node.at);
    return node;
  }

  /** Has no effect if the item has already been removed. */
  delete(node: HeapNode<Item>): void {
    const { at } = node;
    if (at < 0) return;
    const last = this.nodes.pop()!;
    if (last !== node) this.place(last, at);
    node.at = -1;
  }

  /** Returns true if any item matches. This is a linear scan. */
  some(isWanted: (item: Item) => boolean): boolean {
    return this.nodes.some(({ item }) => isWanted(item));
  }

  /** Keeps only the items that match. */
  retain(isWanted: (item: Item) => boolean): void {
    for (const node of this.nodes) node.at = -1;
    // A sorted array is a valid heap.
    this.nodes = this.nodes
      .filter(({ item }) => isWanted(item))
      .sort((one, other) => (isBefore(one, other) ? -1 : 1));
    for (const [at, node] of this.nodes.entries()) node.at = at;
  }

  /** Moves a node up or down from a vacant position until the heap is ordered. */
  private place(node: HeapNode<Item>, vacant: number): void {
    const { nodes } = this;
    let at = vacant;
    for (;;) {
      let next = (at - 1) >> 1;
      if (at === 0 || !isBefore(node, nodes[next]!)) {
        next = 2 * at + 1;
        if (next + 1 < nodes.length && isBefore(nodes[next + 1]!, nodes[next]!)) next++;
        if (next >= nodes.length || !isBefore(nodes[next]!, node)) break;
      }
      nodes[at] = nodes[next]!;
      nodes[at]!.at = at;
      at = next;
    }
    nodes[at] = node;
    node.at = at;
  }
}

function isBefore(one: HeapNode<unknown>, other: HeapNode<unknown>): boolean {
  return one.priority === other.priority
    ? one.sequence < other.sequence
    : one.priority < other.priority;
}
