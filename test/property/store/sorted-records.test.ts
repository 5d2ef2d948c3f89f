/** Records in the order of their keys, against a plain map that is sorted each time. */
import { fc, testProp } from '@fast-check/ava';
import type { RecordKey } from '../../../lib/core/base/address.ts';
import { SortedRecords } from '../../../lib/simulator/shared/disk/sorted-records.ts';
import '../../helpers/runner/same-cases.ts';

const key = fc.constantFrom(...['a', 'b', 'ba', 'c', '\xff', ''].map((text) => text as RecordKey));

const step = fc.record({
  key,
  record: fc.option(fc.uint8Array({ minLength: 1, maxLength: 3 })),
  after: fc.option(key),
  countMax: fc.integer({ min: 0, max: 7 }),
  order: fc.constantFrom('ascending' as const, 'descending' as const),
});

testProp(
  'SortedRecords returns the same pages as a sorted map after random inserts and removals',
  [fc.array(step, { maxLength: 30 })],
  (t, steps) => {
    const records = new SortedRecords<Uint8Array>();
    const model = new Map<RecordKey, Uint8Array>();
    for (const { key: changed, record, after, countMax, order } of steps) {
      t.is(records.set(changed, record), model.get(changed) ?? null);
      if (record === null) model.delete(changed);
      else model.set(changed, record);
      const sorted = [...model].sort(([one], [other]) => (one < other ? -1 : 1));
      if (order === 'descending') sorted.reverse();
      const rest = sorted.filter(
        ([name]) => after === null || (order === 'ascending' ? name > after : name < after),
      );
      t.deepEqual(
        records.entries(after, countMax, order).map((entry) => [entry.key, entry.record]),
        rest.slice(0, countMax),
      );
      t.is(records.size, model.size);
    }
    const copy = new SortedRecords(records);
    copy.set('d' as RecordKey, new Uint8Array(1));
    t.is(records.get('d' as RecordKey), null, 'a copy has its own records');
  },
);
