/** A planned failover lets the short snapshots of a client process finish. */
import test from 'ava';
import { OpenSnapshots } from '../../../workers/shared/open-snapshots.ts';
import { within } from '../../helpers/runner/ask-until.ts';

function start() {
  const snapshots = new OpenSnapshots();
  const order: string[] = [];
  const call = (method: string, given: unknown[], result?: unknown) =>
    snapshots.track({ method } as never, given, async () => {
      order.push(method);
      return result;
    });
  const finish = () =>
    snapshots.finish(
      () => true,
      () => order.push('leave'),
    );
  return { snapshots, order, call, finish };
}

test('a client leaves after its snapshot has ended, and opens the next one on the next host', async (t) => {
  const { order, call, finish } = start();
  await call('pin', [], { session: 7 });
  const left = finish();
  const later = call('pin', [], { session: 8 });
  await call('close', [7]);
  await Promise.all([left, later]);
  t.deepEqual(order, ['pin', 'close', 'leave', 'pin']);
});

test('a client does not wait for a long snapshot', async (t) => {
  const { order, call, finish } = start();
  await call('pin', [], { session: 7 });
  await within(finish(), () => order);
  t.deepEqual(order, ['pin', 'leave']);
});

test('a snapshot that waits for the next host delays the later writes, but no earlier commit', async (t) => {
  const { snapshots, order, call, finish } = start();
  const delayOf = (method: string, settings: object) =>
    snapshots.delayOf({ method, settingsAt: 0 } as never, [{ origin: {}, ...settings }]);
  await call('pin', [], { session: 7 });
  const left = finish();
  t.is(delayOf('set', {}), null);
  const snapshot = call('openSnapshot', [{ reserved: null }, 0], { session: 8 });
  const write = delayOf('set', {})!.then(() => order.push('set'));
  t.is(delayOf('commit', {}), null);
  await call('close', [7]);
  await Promise.all([left, snapshot, write]);
  t.deepEqual(order, ['pin', 'close', 'leave', 'openSnapshot', 'set']);
  t.is(delayOf('set', {}), null);
});
