/** Tests how the clients of one host divide a window, and the order of their requests across a failover. */
import test from 'ava';
import { RingletError } from '../../../lib/core/errors.ts';
import { type ItemSource, SharedItems } from '../../../workers/shared/shared-items.ts';
import { hostTime } from '../../../workers/system/host-time.ts';
import { countBusyClients, HostShare } from '../../../workers/transport/host-share.ts';

test('markers that arrive together count all of their clients', async (t) => {
  const sequencer = {};
  t.deepEqual(
    await Promise.all([{}, {}, {}].map((client) => countBusyClients(sequencer, client))),
    [3, 3, 3],
  );
});

test('a part doubles up to its fair size, and is the smallest while the host is backed up', async (t) => {
  const clock = { nowMs: 0 };
  let [busyCount, lateMs] = [1, 0];
  const share = new HostShare(clock, async () => {
    clock.nowMs += lateMs;
    return busyCount;
  });
  const next = async () => {
    clock.nowMs += 100;
    share.onBusy();
    await hostTime.sleep(0);
    return share.partCount;
  };
  t.deepEqual(
    [share.partCount, await next(), await next(), await next(), await next()],
    [8, 4, 2, 1, 1],
  );
  busyCount = 3;
  t.is(await next(), 3);
  lateMs = 500;
  t.deepEqual([await next(), share.lateMs], [8, 500]);
});

test('a retried write reaches the next host before a later one that has waited for it', async (t) => {
  const received: string[] = [];
  const [refusal, failover] = [Promise.withResolvers<never>(), Promise.withResolvers<void>()];
  const next = { set: async (name: string) => received.push(name) };
  const source = {
    isClosed: false,
    items: { set: () => refusal.promise } as object | null,
    nextItems: () => failover.promise.then(() => next),
  };
  const items = new SharedItems(source as unknown as ItemSource);
  const set = (name: string) =>
    items.set(name, null as never, null as never, { timeoutMs: 1000 } as never);
  const calls = [set('first')];
  source.items = null;
  calls.push(set('second'));
  refusal.reject(new RingletError('RINGLET_CLOSED', 'the host is closing'));
  await hostTime.sleep(0);
  source.items = next;
  failover.resolve();
  await Promise.all([...calls, set('third')]);
  t.deepEqual(received, ['first', 'second', 'third']);
});
