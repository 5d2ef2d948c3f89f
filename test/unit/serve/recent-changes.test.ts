/** Tests injected stale reads, which miss recent writes. */
import test from 'ava';
import {
  RecentChanges,
  ReplicationLag,
} from '../../../lib/emulators/dynamo/tables/recent-changes.ts';

test('stale reads: an index still lags after a read of its table has caught up', (t) => {
  const changes = new RecentChanges(() => 60_000);
  changes.record({ partition: Buffer.from('ann'), sort: null }, undefined, null);
  const read = (source: string) => {
    const lag = new ReplicationLag(60_000, () => true, source);
    const { size } = changes.read(lag);
    for (const change of changes.read(lag).values()) lag.missed.add(change);
    lag.catchUp();
    return size;
  };
  t.deepEqual(['', '', 'byState', 'byState'].map(read), [1, 0, 1, 0]);
});

test('a stale read does not return a version whose write is still in flight', (t) => {
  const changes = new RecentChanges(() => 60_000);
  const key = { partition: Buffer.from('ann'), sort: null };
  const lag = new ReplicationLag(60_000, ({ before }) => before !== undefined);
  const ends = [changes.record(key, undefined, null), changes.record(key, {}, null)];
  t.is(changes.read(lag).size, 0);
  for (const end of ends) end(true);
  t.is(changes.read(lag).size, 1);
});
