/** Tests the stored format of the exact index ranges that a clean shutdown saves. */
import test from 'ava';
import { entireIndex } from '../../../lib/maps/contract/format/key-ranges.ts';
import { EntryTracker } from '../../../lib/maps/sequencer/index/entry-tracker.ts';
import { loadHints, saveHints } from '../../../lib/maps/sequencer/recovery/shutdown-hints.ts';
import { WriteTracker } from '../../../lib/maps/sequencer/tracking/write-tracker.ts';

/** The archives of each format, in which index 7 of the map "m" is exact. Never regenerate them. */
const FORMAT_1 = String.raw`{"format":1,"ringEpoch":1,"validFromMs":1000,"indexes":[["m",7,[{"partition":null,"from":"\u0001m\u0000\u0007","to":"\u0001m\u0000\b"}]]]}`;
const FORMAT_2 = String.raw`{"format":2,"ringEpoch":1,"validFromMs":1000,"indexes":[["m",7,[{"partition":null,"from":"\u0001m\u0000\u0007","to":"\u0001m\u0000\b"}],true]]}`;

function load(saved: string): EntryTracker {
  const client = { ring: { epoch: 1, partitionCount: 8 } };
  const tracker = new EntryTracker({
    client,
    time: { wallMs: 1000 },
    writes: new WriteTracker({ client, outages: { takePartitionsAtRisk: () => null } } as never),
    hasLostWrites: false,
  } as never);
  const indexes = [{ id: 7, name: 'v', fields: [['v']], isWhole: true }] as never;
  tracker.onDefined('m', indexes, []);
  tracker.load(Buffer.from(saved), () => indexes);
  return tracker;
}

const isExact = (tracker: EntryTracker) =>
  tracker.versionOf('m', 7, [entireIndex('m', 7)]) !== null;

test('saved index ranges of format 2 are loaded, and those of an unknown format are ignored', (t) => {
  const tracker = load(FORMAT_2);
  t.true(isExact(tracker));
  t.true(tracker.isMultiValued('m', 7));
  t.is(Buffer.from(tracker.save()).toString(), FORMAT_2);
  t.false(isExact(load(FORMAT_2.replace('"format":2', '"format":99'))));
});

test('of format 1, the time is used and the ranges are verified again', (t) => {
  const tracker = load(FORMAT_1);
  t.false(isExact(tracker));
  t.false(tracker.isClockSetBack(Buffer.from(FORMAT_1)));
  t.true(tracker.isClockSetBack(Buffer.from(FORMAT_1.replace(':1000,', ':100000,'))));
});

/** The archive of the hints that are saved with the ranges. Never regenerate it. */
const HINTS_FORMAT_1 = String.raw`{"format":1,"counts":[{"from":"\u0000m\u0000","to":"\u0000m\u0001","count":3,"validFromMs":1000}],"expiring":{"maps":["sessions"],"rangesWithout":[{"from":"a","to":"b","partition":null}]}}`;

test('hints of format 1 are loaded, and those of an unknown format are ignored', (t) => {
  const passOn = (saved: string) => {
    const part = (value: unknown) => ({ save: () => value, load: (own: unknown) => (value = own) });
    const parts = { counts: part([]), expiring: part({ maps: null, rangesWithout: [] }) } as never;
    loadHints(parts, JSON.parse(saved));
    return saveHints(parts);
  };
  t.is(JSON.stringify(passOn(HINTS_FORMAT_1)), HINTS_FORMAT_1);
  t.deepEqual(passOn(HINTS_FORMAT_1.replace('"format":1', '"format":99')).counts, []);
});
