/** Tests item requests across a failover, with fake sequencers that record their calls. */
import { queryObjects } from 'node:v8';
import test from 'ava';
import type { RequestSettings } from '../../../lib/client/client.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import type { ItemAccess } from '../../../lib/maps/contract/store/item-access.ts';
import type { PlannedWrite } from '../../../lib/maps/contract/store/many-writes.ts';
import { type ItemSource, SharedItems } from '../../../workers/shared/shared-items.ts';

test('failover: setMany() does not repeat the batches that the previous host has stored', async (t) => {
  const counts: number[] = [];
  const sequencer = (mayStore: (count: number) => boolean): ItemAccess =>
    ({
      setMany: async (writes: Iterable<PlannedWrite>) => {
        const { length } = [...writes];
        if (!mayStore(counts.length)) {
          source.items = next;
          throw new RingletError('RINGLET_CLOSED', 'the keeper has gone', { definite: true });
        }
        counts.push(length);
      },
    }) as unknown as ItemAccess;
  const next = sequencer(() => true);
  const source = {
    isClosed: false,
    hasNodes: false,
    items: sequencer((storedCount) => storedCount === 0),
    nextItems: async () => next,
  } satisfies ItemSource;
  const write = { next: { value: null } } as PlannedWrite;
  const writes = Array.from({ length: 1500 }, () => write);
  await new SharedItems(source).setMany(writes, { timeoutMs: 1000 } as RequestSettings);
  t.deepEqual(counts, [1024, 476]);
});

test('a watch does not retain delivered changes in memory', async (t) => {
  class Part {}
  const items = {
    watch: () => ({ take: async () => new Part(), close() {} }),
  } as unknown as ItemAccess;
  const source = { isClosed: false, hasNodes: false, items, nextItems: async () => items };
  const changes = new SharedItems(source).watch({} as never, {} as RequestSettings);
  for (let count = 0; count < 100; count++) await changes.take();
  t.true(queryObjects(Part, { format: 'count' }) < 10);
  changes.close();
  t.is(await changes.take(), null);
});

test('a watch that a closing host rejects reports that it may have missed changes', async (t) => {
  const take = async () => {
    source.items = null;
    throw new RingletError('RINGLET_CLOSED', 'the host is closing');
  };
  const items = { watch: () => ({ take, close() {} }) } as unknown as ItemAccess;
  const source = {
    isClosed: false,
    hasNodes: false,
    items: items as ItemAccess | null,
    nextItems: async () => items,
  };
  const changes = new SharedItems(source).watch({} as never, {} as RequestSettings);
  await t.throwsAsync(changes.take(), { code: 'RINGLET_WATCH_BEHIND' });
});
