/**
 * Counts the items of a key range at one moment. The sequencer counts them, because it knows the writes
 * that overlap the count and remembers the result. While the sequencer's thread is blocked, a worker
 * thread counts on the nodes instead, which succeeds if no write overlaps the count.
 */

import type { RequestSettings } from '../../../client/client.ts';
import { clockOf, type ScannedRecord } from '../../../client/scans/live-records.ts';
import { rangeAfter } from '../../../client/scans/page.ts';
import { checkAborted } from '../../../core/errors.ts';
import { currentItem } from '../../contract/format/item.ts';
import { countOnNodes } from '../../contract/reads/count-slices.ts';
import { scanItemBatches } from '../../contract/reads/item-scan.ts';
import { unlessWritten } from '../../contract/reads/named-items.ts';
import type { Row } from '../../contract/reads/slices.ts';
import {
  type CountedRange,
  type IsolationAccess,
  pollSession,
  UNKNOWN_COUNT,
} from '../../contract/store/isolation-access.ts';
import type { ItemAccess } from '../../contract/store/item-access.ts';
import type { ItemScan } from '../../contract/store/item-reads.ts';
import type { MapEnvironment } from '../../contract/store/map-environment.ts';
import { retryInterrupted } from './interrupted-listings.ts';
import { listInOneState } from './one-state.ts';
import { type RowSource, stampNameOf } from './row-source.ts';

/** @throws The same errors as {@link scanItemBatches}. */
export async function countItems(
  environment: MapEnvironment,
  scan: ItemScan,
  settings: RequestSettings,
): Promise<number> {
  const { items } = environment;
  const countListed = () => retryInterrupted(() => countInDoubt(environment, scan, settings));
  if (!(await items.ready(settings))) return countListed();
  if (scan.from >= scan.to) return 0;
  const range = countedRangeOf(scan);
  const countHere = () => countOnNodes(environment, range, settings, null);
  const { isolation } = items;
  if (isolation === undefined) return (await countHere()).count;
  const known =
    items.writeStamps && settings.location === undefined
      ? await isolation.countItems(range, 0, settings)
      : null;
  if (known !== null) return known;
  const undisturbed =
    items.writeStamps && (await unlessWritten(items, [stampNameOf(scan)], countHere));
  const count = undisturbed
    ? undisturbed.count
    : await countOnSequencer(isolation, range, settings);
  return count === UNKNOWN_COUNT ? countListed() : count;
}

/** Counts the committed items that are live at a recent time. Returns `null` if they must be listed. */
export async function countAsOf(
  items: ItemAccess,
  scan: ItemScan,
  asOfMs: number,
  settings: RequestSettings,
): Promise<number | null> {
  if (scan.from >= scan.to || !(await items.ready(settings))) return null;
  const count = await countOnSequencer(
    items.isolation!,
    { ...countedRangeOf(scan), asOfMs },
    settings,
  );
  return count === UNKNOWN_COUNT ? null : count;
}

export function countedRangeOf({ from, to, isHomeOnly, home }: ItemScan): CountedRange {
  return { from, to, partition: isHomeOnly ? home! : null };
}

async function countOnSequencer(
  isolation: IsolationAccess,
  range: CountedRange,
  settings: RequestSettings,
): Promise<number> {
  const { result } = await pollSession(isolation, settings, (session) => {
    checkAborted('Count', settings.signal);
    return isolation.count(range, session, settings);
  });
  return result;
}

/** Counts with a listing, which resolves the in-doubt writes of each item. */
async function countInDoubt(
  environment: MapEnvironment,
  scan: ItemScan,
  settings: RequestSettings,
): Promise<number> {
  function* existing(batch: Iterable<ScannedRecord>, range: ItemScan): Iterable<Row> {
    for (const { key, record } of batch) {
      const { value, expiresMs } = currentItem(record, clockOf(range, environment.time));
      if (value !== null) yield { key, expiresMs };
    }
  }
  const sourceOf = (range: ItemScan): RowSource<Row> => ({
    order: scan.order,
    items: scan,
    keyStart: '',
    async *list(after) {
      const rest = rangeAfter({ ...range, keysOnly: false }, '', after);
      for await (const batch of scanItemBatches(environment, rest, settings))
        yield existing(batch, range);
    },
    positionOf: ({ key }) => key,
    rowsOf: ({ recordKey: key }) => [{ key }],
    asOf: (asOfMs) => sourceOf({ ...range, asOfMs }),
  });
  const rows = listInOneState(
    environment,
    sourceOf(scan),
    { after: null, offset: 0, limit: Number.POSITIVE_INFINITY },
    settings,
    'count',
  );
  let total = 0;
  for await (const batch of rows) for (const _ of batch) total++;
  return total;
}
