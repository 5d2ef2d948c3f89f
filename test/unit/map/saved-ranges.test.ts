/** Tests the form in which a clean shutdown stores the exact ranges of indexes. */
import test from 'ava';
import { EntryTracker } from '../../../lib/api/map/index/entry-tracker.ts';
import { entireIndex } from '../../../lib/api/map/index/exact-ranges.ts';
import { WriteTracker } from '../../../lib/api/map/sequencer/commit/write-tracker.ts';
import type { Clocks } from '../../../lib/core/base/time.ts';
import type { Ring } from '../../../lib/core/ring/ring.ts';

const indexes = [1, 2].map((id) => ({
  id,
  name: `i${id}`,
  fields: ['v'],
  codec: 'json',
  isWhole: true,
}));

function openTracker(wallMs: number, saved?: Uint8Array): EntryTracker {
  const client = { ring: { epoch: 1, partitionCount: 8 } as Ring };
  const writes = new WriteTracker({ client, outages: { takePartitionsAtRisk: () => null } });
  const tracker = new EntryTracker({
    client,
    time: { wallMs } as Clocks,
    writes,
    hasLostWrites: false,
  });
  tracker.onDefined('m', indexes, saved === undefined ? indexes : []);
  if (saved !== undefined) tracker.load(saved, () => indexes);
  return tracker;
}

test('the next process knows which indexes are exact, and which are multi-valued', (t) => {
  const first = openTracker(1000);
  first.onIndexed('m', indexes, [['a'], ['a', 'b']]);
  const next = openTracker(2000, first.save());
  t.deepEqual([...next.of('m')!.ranges.keys()], [1, 2]);
  t.deepEqual([next.isMultiValued('m', 1), next.isMultiValued('m', 2)], [false, true]);
});

test('format 1 reveals a clock that was set back, but its ranges must be verified again', (t) => {
  const record = {
    format: 1,
    ringEpoch: 1,
    validFromMs: 100_000,
    indexes: [['m', 1, [entireIndex('m', 1)]]],
  };
  const saved = new TextEncoder().encode(JSON.stringify(record));
  t.true(openTracker(1000).isClockSetBack(saved));
  t.is(openTracker(200_000, saved).of('m')!.ranges.size, 0);
});
