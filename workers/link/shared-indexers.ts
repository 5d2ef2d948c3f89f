/**
 * Lets the cluster's thread read what indexes want of values that a client in another thread writes. Only
 * the client has their codec.
 */
import type { Indexer, ItemEntries } from '../../lib/map/index/item-indexes.ts';
import type { MapIndex } from '../../lib/map/index/map-index.ts';
import type { NewValue } from '../../lib/map/item-keeper.ts';
import { type SentValue, sendable } from './item-messages.ts';

/** The functions that the keeper may call for one request. */
export interface RequestIndexers {
  send(next: NewValue): SentValue;
  numberOf(indexer: Indexer): number;
  /** The request has ended. */
  close(): void;
}

export class SharedIndexers {
  private readonly indexers = new Map<number, Indexer>();
  private lastNumber = 0;

  open(): RequestIndexers {
    const numbers = new Map<Indexer, number>();
    const numberOf = (indexer: Indexer) => {
      const known = numbers.get(indexer);
      if (known !== undefined) return known;
      const number = ++this.lastNumber;
      numbers.set(indexer, number);
      this.indexers.set(number, indexer);
      return number;
    };
    return {
      numberOf,
      send: ({ value, ttlMs, expiresMs, indexer }) => ({
        ...sendable({ value, ttlMs, expiresMs }),
        indexer: indexer && numberOf(indexer),
      }),
      close: () => {
        for (const number of numbers.values()) this.indexers.delete(number);
      },
    };
  }

  /** The keeper asks. It no longer needs the answer if the request has ended. */
  async read(
    number: number,
    value: Uint8Array,
    indexes: readonly MapIndex[],
  ): Promise<ItemEntries | null> {
    const indexer = this.indexers.get(number);
    return indexer === undefined ? indexes.map(() => []) : indexer(value, indexes);
  }
}
