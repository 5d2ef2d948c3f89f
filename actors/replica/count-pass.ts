/**
 * Summarizes the rest of a key range for several groups of partitions at once. A coordinated count sends
 * separate requests for each group, which would otherwise each pass all rows of the range.
 *
 * Invariant: the position only advances, so a pass ends even if groups keep joining it.
 */
import { keyAfter, type PartitionId, type RecordKey } from '../../lib/core/base/address.ts';
import type { BatchReader } from '../../lib/core/store/partition-store.ts';
import { CountSegment } from './count-segment.ts';

/** The summaries of one or more partitions that are counted together. */
export interface CountGroup {
  readonly partitions: readonly PartitionId[];
  readonly segments: CountSegment[];
}

export class CountPass {
  private readonly to: RecordKey;
  private position = '' as RecordKey;
  /** The key at which the summaries of each group end. */
  private readonly starts = new Map<CountGroup, RecordKey>();

  constructor(to: RecordKey) {
    this.to = to;
  }

  get isEmpty(): boolean {
    return this.starts.size === 0;
  }

  /** Adds a group that has no summary at `start`, unless the pass is already beyond that key. */
  join(group: CountGroup, start: RecordKey): void {
    if (start >= this.position) this.starts.set(group, start);
  }

  leave(group: CountGroup): void {
    this.starts.delete(group);
  }

  /** True if a count that continues at `from` needs what the pass reads, and shares it with others. */
  serves(group: CountGroup, from: RecordKey): boolean {
    const start = this.starts.get(group);
    return start !== undefined && from <= start && this.starts.size > 1;
  }

  /**
   * Reads the next outlines, and passes each group's new segment to `add`. A group leaves the pass if
   * that returns `false`, or if one of its records is corrupt or has siblings.
   */
  advance(
    store: Pick<BatchReader, 'scanOutlines'>,
    { countMax, wallMs }: { readonly countMax: number; readonly wallMs: number },
    add: (group: CountGroup, segment: CountSegment, isFirst: boolean) => boolean,
  ): void {
    const { starts, to, position } = this;
    const from = [...starts.values()].sort()[0]!;
    const partitions = [...new Set([...starts.keys()].flatMap((group) => group.partitions))];
    const entries = store.scanOutlines({ partitions, from, to, order: 'ascending', countMax });
    const end = entries.length < countMax ? to : keyAfter(entries.at(-1)!.key);
    const byPartition = Map.groupBy(entries, ({ partition }) => partition);
    this.position = end;
    for (const [group, start] of starts) {
      if (start >= end) continue;
      const segment = new CountSegment(start, end);
      const isValid = group.partitions.every((partition) =>
        (byPartition.get(partition) ?? []).every(
          ({ key, record }) => key < start || segment.change(key, null, record, wallMs),
        ),
      );
      if (isValid && add(group, segment, start !== position) && end < to) starts.set(group, end);
      else starts.delete(group);
    }
  }
}
