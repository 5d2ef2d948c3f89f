/**
 * Lets `first()` in a transaction skip the rows that the transaction has already removed from the same listing.
 * Otherwise, a loop that drains a queue would read all of them again in each call.
 *
 * Invariant: an earlier call has read the skipped range, so the commit still validates it.
 */
import { isInRange } from '../../contract/format/key-ranges.ts';
import type { FirstRead } from '../../contract/store/item-reads.ts';
import type { OwnWrites } from './own-writes.ts';

/** The state of a listing as of a mark (`own-writes.ts`). */
interface Drained {
  readonly mark: number;
  /** The listing has no rows up to and including this position. */
  readonly after: string | null;
  readonly first: string;
}

const LISTING_COUNT_MAX = 64;

export class DrainedRanges {
  private readonly writes: OwnWrites;
  private readonly byListing = new Map<string, Drained>();

  constructor(writes: OwnWrites) {
    this.writes = writes;
  }

  async first<Found>(
    { name, source, read }: FirstRead<Found>,
    mark: number,
  ): Promise<Found | undefined> {
    const isBeyond = (position: string, bound: string | null) =>
      bound === null || (source.order === 'ascending' ? position > bound : position < bound);
    const isValid = (earlier: Drained) =>
      earlier.mark <= mark &&
      this.writes
        .between(earlier.mark, mark)
        .every(
          ({ location, item }) =>
            item.value === null ||
            !isInRange(source.items, location.recordKey) ||
            source
              .rowsOf(location, item)
              .every((row) => isBeyond(source.positionOf(row), earlier.after)),
        );
    const known = this.byListing.get(name);
    let after = known !== undefined && isValid(known) ? known.after : null;
    const found = await read(after);
    const first = found === undefined ? known?.first : source.positionOf(found);
    if (first === undefined) return found;
    if (known !== undefined && isBeyond(first, known.first)) after = known.first;
    if (known === undefined && this.byListing.size === LISTING_COUNT_MAX) this.byListing.clear();
    this.byListing.set(name, { mark, after, first });
    return found;
  }
}
