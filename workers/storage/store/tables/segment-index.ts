/**
 * The loaded segments of a run's manifest, sorted by key. They are kept in blocks, so that adding one
 * to a large manifest moves only a few others.
 *
 * Invariant: no block is empty.
 */
import type { RecordKey } from '../../../../lib/core/base/address.ts';
import { upperBound } from '../../../../lib/core/base/search.ts';
import type { Segment } from './key-manifest.ts';

const BLOCK_COUNT_MAX = 256;

interface Block {
  readonly keys: RecordKey[];
  readonly segments: Segment[];
}

export class SegmentIndex {
  private readonly blocks: Block[] = [];
  /** The first key of each block. */
  private readonly keys: RecordKey[] = [];

  /** Returns the segment that contains a key, if it is loaded. */
  at(key: RecordKey): Segment | undefined {
    const segment = this.search(key, upperBound);
    return segment !== undefined && key < segment.to ? segment : undefined;
  }

  /** Returns the segment that contains the keys just below `key`, if it is loaded. */
  below(key: RecordKey): Segment | undefined {
    const segment = this.search(key, lowerBound);
    return segment !== undefined && key <= segment.to ? segment : undefined;
  }

  private search(key: RecordKey, bound: typeof upperBound<RecordKey>): Segment | undefined {
    const index = bound(this.keys, key) - 1;
    if (index < 0) return undefined;
    const { keys, segments } = this.blocks[index]!;
    return segments[bound(keys, key) - 1];
  }

  add(segment: Segment): void {
    const index = Math.max(0, upperBound(this.keys, segment.from) - 1);
    this.blocks[index] ??= { keys: [], segments: [] };
    const { keys, segments } = this.blocks[index];
    const at = upperBound(keys, segment.from);
    keys.splice(at, 0, segment.from);
    segments.splice(at, 0, segment);
    this.keys[index] = keys[0]!;
    if (keys.length <= BLOCK_COUNT_MAX) return;
    const half = BLOCK_COUNT_MAX / 2;
    this.keys.splice(index + 1, 0, keys[half]!);
    this.blocks.splice(index + 1, 0, { keys: keys.splice(half), segments: segments.splice(half) });
  }

  remove({ from }: Segment): void {
    const index = upperBound(this.keys, from) - 1;
    const { keys, segments } = this.blocks[index]!;
    const at = lowerBound(keys, from);
    keys.splice(at, 1);
    segments.splice(at, 1);
    if (keys.length > 0) this.keys[index] = keys[0]!;
    else for (const list of [this.keys, this.blocks]) list.splice(index, 1);
  }
}

/** Returns the index of the first key that is not less than `key`. The keys must be distinct. */
function lowerBound(keys: readonly RecordKey[], key: RecordKey): number {
  const end = upperBound(keys, key);
  return end > 0 && keys[end - 1] === key ? end - 1 : end;
}
