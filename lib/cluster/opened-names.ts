/**
 * The maps and buckets that a client has opened. An empty one leaves no trace in the stores, so an export needs these
 * names to tell it from a misspelled one.
 */

/** Bounds the memory of an application that creates a map for each customer. The oldest name is dropped. */
const NAME_COUNT_MAX = 10_000;

type Kind = 'maps' | 'buckets';

export class OpenedNames {
  private readonly names = { maps: new Set<string>(), buckets: new Set<string>() };

  add(kind: Kind, name: string): void {
    const names = this.names[kind].add(name);
    if (names.size > NAME_COUNT_MAX) names.delete(names.values().next().value!);
  }

  has(kind: Kind, name: string): boolean {
    return this.names[kind].has(name);
  }
}
