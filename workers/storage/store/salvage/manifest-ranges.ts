/** Reads what a possibly corrupt key manifest proves about the keys of a store. */

import { END_KEY } from '../../../../lib/core/base/address.ts';
import {
  KEYSPACE_COUNT,
  PARTITION_COUNT_MAX,
  partitionOfKeyspace,
} from '../../../../lib/core/store/keyspace-id.ts';
import type { Column } from '../pages/btree-page.ts';
import { Hole, type IndexRow, IndexScan } from '../pages/index-scan.ts';
import type { PageTree } from '../pages/page-tree.ts';
import { decodeSegment } from '../tables/key-manifest.ts';
import {
  boundOf,
  isIndexBelow,
  isInSharedRun,
  type KeyRange,
  keyAt,
  type RecordOrder,
  runAt,
  tagOf,
} from './positions.ts';

interface SegmentRow extends IndexRow {
  readonly sealed: Buffer;
}

/**
 * Yields consecutive ranges that cover all positions: one for each intact segment, and one for the
 * space between two of them, whose keys are unknown if a segment may be missing there.
 */
export function* manifestRanges(
  order: RecordOrder,
  tree: PageTree,
  root: number,
): Generator<KeyRange, void> {
  let from = boundOf(0);
  let mayLackSegment = false;
  const rangeUpTo = (to: string): KeyRange => {
    const isEmpty = !mayLackSegment && !tree.file.isTorn && keyAt(from) === '' && keyAt(to) === '';
    return { from, to, tags: isEmpty ? [] : null };
  };
  for (const segment of readSegments(order, tree, root)) {
    if (segment === null || segment.from < from) {
      mayLackSegment = true;
      continue;
    }
    if (from < segment.from) yield rangeUpTo(segment.from);
    yield segment;
    from = segment.to;
    mayLackSegment = false;
  }
  yield rangeUpTo(boundOf(KEYSPACE_COUNT));
}

/** Yields the intact segments, and `null` wherever one is corrupt or may be missing. */
function* readSegments(
  order: RecordOrder,
  tree: PageTree,
  root: number,
): Generator<KeyRange | null> {
  let previous: SegmentRow | null = null;
  let hasHole = false;
  for (const row of new IndexScan(tree, decodeRow).rows([root])) {
    if (row instanceof Hole) hasHole = true;
    else if (row !== undefined) {
      if (previous !== null) yield verify(order, previous, row.position);
      if (hasHole) yield null;
      [previous, hasHole] = [row, false];
    }
  }
  if (previous !== null) yield verify(order, previous, boundOf(KEYSPACE_COUNT));
  if (hasHole) yield null;
}

/** A segment's checksum covers the start of the next one, so a row cannot be verified on its own. */
function decodeRow([keyspaceId, key, sealed]: Column[]): SegmentRow | null {
  if (
    !isIndexBelow(keyspaceId, KEYSPACE_COUNT) ||
    !Buffer.isBuffer(key) ||
    !Buffer.isBuffer(sealed)
  )
    return null;
  return { position: boundOf(keyspaceId, key.toString('latin1')), sealed, isIntact: true };
}

function verify(
  order: RecordOrder,
  { position: from, sealed }: SegmentRow,
  next: string,
): KeyRange | null {
  const keyspaceId = runAt(from);
  const isShared = isInSharedRun(order, keyspaceId);
  const to =
    runAt(next) === keyspaceId ? next : boundOf(isShared ? PARTITION_COUNT_MAX : keyspaceId + 1);
  const run = { keyspaceId, partition: isShared ? null : partitionOfKeyspace(keyspaceId) };
  const segment = decodeSegment(run, keyAt(from), keyAt(to) || END_KEY, sealed);
  if (segment === null) return null;
  const { partitions, fingerprints } = segment;
  const tags = Array.from({ length: partitions.length }, (_, index) =>
    tagOf(partitions.charCodeAt(index), fingerprints.charCodeAt(index)),
  );
  return { from, to, tags };
}
