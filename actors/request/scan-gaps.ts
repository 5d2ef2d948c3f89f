/**
 * Decides what a scan may return if some of its replica nodes have gaps in the scanned interval. It
 * applies the rule for gets (`gapVerdict` in `reads/get-core.ts`) to ranges of keys. Such a scan always
 * has a single partition.
 */
import type { LossReport, PageRequest, RecordPage } from '../../lib/core/protocol/messages.ts';
import { ReplyState, type Tally } from '../../lib/core/protocol/quorum.ts';
import { filterPage, mergePages } from '../../lib/core/scan/merge-pages.ts';
import {
  decodeGap,
  entirePartitionGap,
  type Gap,
  intersectGaps,
  isSingleKey,
  lostGaps,
} from '../../lib/core/store/gaps.ts';

/** The loss reports of the nodes that replied, by their index in the quorum tally. */
export type ScanLosses = (LossReport | null | undefined)[];

/** Returns the keys of the nodes' gaps for which the replies may lack the latest write. */
export function unreliableKeys(
  { partitions }: PageRequest,
  tally: Tally,
  losses: ScanLosses,
): Gap[] {
  const partition = partitions[0]!;
  const reported = tally.states.map((_, slot) =>
    (losses[slot]?.gaps ?? []).map((gap) => decodeGap(partition, gap)),
  );
  const unknown = tally.states.map((state, slot) =>
    state !== ReplyState.succeeded || losses[slot]?.hasAmnesia
      ? [entirePartitionGap(partition)]
      : reported[slot]!,
  );
  const all = reported.flat();
  return lostGaps(unknown).flatMap((lost) => all.flatMap((gap) => intersectGaps(lost, gap) ?? []));
}

/**
 * Keeps a merged page from vouching for unreliable keys. A single key is listed without its record, so that
 * the client reads it with a get. The page ends before the first range of unknown keys.
 *
 * @returns `isBlocked` if the page cannot advance without passing such a range. The page then has the
 * surviving records.
 */
export function withoutUnreliable(
  merged: RecordPage,
  unreliable: readonly Gap[],
  { partitions, order }: PageRequest,
): { page: RecordPage; isBlocked: boolean } {
  const isAscending = order === 'ascending';
  const keys = [...new Set(unreliable.filter(isSingleKey).map(({ from }) => from))].sort();
  if (!isAscending) keys.reverse();
  const lost = {
    through: null,
    keys,
    partitions: keys.map(() => partitions[0]!),
    records: keys.map(() => null),
  };
  const page = mergePages([merged, lost], order);
  const ranges = unreliable.filter((gap) => !isSingleKey(gap));
  const isSafe = (key: string | null): boolean =>
    ranges.every(
      ({ from, to }) => key !== null && (isAscending ? key < from : to !== null && key >= to),
    );
  if (isSafe(page.through)) return { page, isBlocked: false };
  const safe = filterPage(page, (index) => isSafe(page.keys[index]!));
  if (safe.keys.length === 0) return { page, isBlocked: true };
  return { page: { ...safe, through: safe.keys.at(-1)! }, isBlocked: false };
}
