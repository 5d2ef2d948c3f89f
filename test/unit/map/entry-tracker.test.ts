/** Tests the limits and the stored format of the tracker of exact index ranges. */

import test from 'ava';
import type { Ring } from '../../../lib/core/ring/ring.ts';
import { type EntryRange, entireIndex } from '../../../lib/maps/contract/format/key-ranges.ts';
import { EntryTracker } from '../../../lib/maps/sequencer/index/entry-tracker.ts';
import { unverifiedPart, withRange } from '../../../lib/maps/sequencer/index/exact-ranges.ts';
import {
  type PendingEntry,
  WriteTracker,
} from '../../../lib/maps/sequencer/tracking/write-tracker.ts';

const index = { name: 'v', id: 7, fields: ['v'], codec: 'json', isWhole: true };
const rangeOf = (partition: number | null, from: string, to: string) =>
  ({ partition, from, to }) as EntryRange;

function writesOf(epoch: number): WriteTracker {
  const client = { ring: { epoch, partitionCount: 8 } as Ring };
  return new WriteTracker({ client, outages: { takePartitionsAtRisk: () => null } });
}

function open(epoch = 1, wallMs = 1000, writes = writesOf(epoch)): EntryTracker {
  const tracker = new EntryTracker({
    client: { ring: { epoch, partitionCount: 8 } as Ring },
    time: { nowMs: 0, wallMs },
    writes,
    hasLostWrites: false,
  });
  tracker.onDefined('m', [index], []);
  return tracker;
}

test('format 2 is loaded only with the same ring and a clock that is not behind', (t) => {
  const saved =
    '{"format":2,"ringEpoch":1,"validFromMs":1000,"indexes":[["m",7,[{"partition":null,"from":"a","to":"b"}],true]]}';
  const reload = (tracker: EntryTracker, text = saved): string => {
    tracker.load(Buffer.from(text), () => [index]);
    return Buffer.from(tracker.save()).toString();
  };
  t.is(reload(open()), saved);
  t.deepEqual(JSON.parse(reload(open(2))).indexes, []);
  t.deepEqual(JSON.parse(reload(open(1, 999))).indexes, []);
  t.deepEqual(JSON.parse(reload(open(), saved.replace('2', '3'))).indexes, []);
});

test('format 1 reveals a clock that was set back, but its ranges must be verified again', (t) => {
  const saved = Buffer.from(
    '{"format":1,"ringEpoch":1,"validFromMs":100000,"indexes":[["m",7,[{"partition":null,"from":"a","to":"b"}]]]}',
  );
  t.true(open().isClockSetBack(saved));
  const tracker = open(1, 200_000);
  tracker.load(saved, () => [index]);
  t.is(tracker.of('m')!.ranges.size, 0);
});

test('a map with too many failed entries is no longer trusted', (t) => {
  const writes = writesOf(1);
  const tracker = open(1, 1000, writes);
  const entire = entireIndex('m', 7);
  for (let count = 0; count < 25_000; count++) {
    const entry = { partition: 0, recordKey: entire.from + count };
    writes.beginEntries(writes.begin([]), [
      { entry, item: entry, state: 'failed' } as PendingEntry,
    ]);
  }
  t.true(tracker.pendingIn([entire]).length <= 10_001);
  t.is(tracker.of('m'), null);
});

test('exact ranges merge within a partition, and the oldest are forgotten', (t) => {
  const added = [
    rangeOf(2, 'a', 'z'),
    rangeOf(1, 'a', 'c'),
    rangeOf(1, 'c', 'e'),
    rangeOf(null, 'd', 'g'),
  ];
  const exact = added.reduce<readonly EntryRange[]>((all, one) => withRange(all, one, 2), []);
  t.is(unverifiedPart(exact, rangeOf(1, 'a', 'g')), null);
  t.deepEqual(unverifiedPart(exact, rangeOf(1, 'b', 'h')), rangeOf(1, 'g', 'h'));
  for (const range of [rangeOf(null, 'a', 'g'), rangeOf(2, 'a', 'g')])
    t.deepEqual(unverifiedPart(exact, range), range);
});
