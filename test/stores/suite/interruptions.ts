/**
 * Tests calls that are interrupted by a signal, by their deadline, or because their store closes.
 */
import {
  type ClusterMap,
  type ItemOptions,
  isRingletError,
  type MapStore,
} from '../../../lib/index.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { itemsOf, keyAt, numbered, type Suite, upTo } from './fixture.ts';
import { nextOf } from './watches.ts';

/** Each call of a store and of a map with the index `v`. */
function callsOf(
  store: MapStore,
  map: ClusterMap<object>,
  options: Pick<ItemOptions, 'timeoutMs' | 'signal'>,
): Record<string, () => Promise<unknown>> {
  return {
    get: () => map.get('k', options),
    copy: () => map.get('k', { ...options, copy: 'any' }),
    getMany: () => map.getMany(['k'], options),
    has: () => map.has('k', options),
    entry: () => map.entry('k', options),
    set: () => map.set('k', {}, options),
    setMany: () => map.setMany([['k', {}]], options),
    add: () => map.add('new', {}, options),
    update: () => map.update('k', () => ({}), options),
    updateMany: () => map.updateMany(() => ({}), options),
    delete: () => map.delete('k', options),
    entries: () => listOf(map.entries(options)),
    query: () => listOf(map.keys({ ...options, index: 'v' })),
    count: () => map.count(options),
    clear: () => map.clear(options),
    indexNames: () => map.indexNames(options),
    removeIndex: () => map.removeIndex('v', options),
    drop: () => map.drop(options),
    transaction: () => store.transaction(itemsOf(map, ['k', 'new']), () => [{}, {}], options),
    maps: () => store.maps(options),
  };
}

export function testInterruptions(test: Suite): void {
  const indexes = { v: 'v' };

  test('no call starts with an aborted signal or an invalid timeout', async (t, { one, name }) => {
    const map = one.map<object>(name, { indexes });
    const version = await map.set('k', { v: 1 });
    const aborted = { name: 'AbortError', code: 'RINGLET_ABORTED', definite: true };
    for (const [what, call] of Object.entries(callsOf(one, map, { signal: AbortSignal.abort() }))) {
      t.like(await t.throwsAsync(call, undefined, what), aborted, what);
    }
    for (const [what, call] of Object.entries(callsOf(one, map, { timeoutMs: -1 }))) {
      await t.throwsAsync(call, { code: 'RINGLET_OPTION_DEADLINE' }, what);
    }
    t.like(await listOf(map.items({ index: 'v' })), [{ key: 'k', version }]);
    t.is(await map.count(), 1);
  });

  test('the error of a read names the method that was called', async (t, { one, name }) => {
    const map = one.map<number>(name);
    const options = { signal: AbortSignal.abort() };
    await t.throwsAsync(map.has('k', options), { message: /^has\(\): / });
    await t.throwsAsync(map.entry('k', options), { message: /^entry\(\): / });
    await t.throwsAsync(map.getMany(['k'], options), { message: /^(?:keys\[0]: )?getMany\(\): / });
  });

  test('an update that is aborted during its callback writes nothing', async (t, { both }) => {
    const [mine, theirs] = both<number>();
    const aborter = new AbortController();
    const { signal } = aborter;
    const abort = () => {
      aborter.abort();
      return 1;
    };
    const aborted = [mine.update('k', abort, { signal }), mine.update('k', () => 2, { signal })];
    const next = mine.update('k', (value = 10) => value + 1);
    for (const error of await Promise.all(aborted.map((change) => t.throwsAsync(change)))) {
      t.like(error, { code: 'RINGLET_ABORTED', definite: true });
    }
    t.deepEqual([await next, await theirs.get('k')], [11, 11]);
  });

  test('a signal aborts a scan between two items', async (t, { both }) => {
    const [map] = both<number>();
    await map.setMany(numbered(3));
    const aborter = new AbortController();
    const list = async () => {
      for await (const _ of map.keys({ signal: aborter.signal })) aborter.abort();
    };
    await t.throwsAsync(list(), { code: 'RINGLET_ABORTED' });
  });

  test('an update whose callback runs past the deadline writes nothing', async (t, { both }) => {
    const [mine, theirs] = both<number>();
    const timeoutMs = 50;
    let hasRun = false;
    const slowly = () => {
      hasRun = true;
      for (const endMs = performance.now() + timeoutMs + 20; performance.now() < endMs; );
      return 1;
    };
    const error = await t.throwsAsync(mine.update('k', slowly, { timeoutMs }));
    // On a busy machine, the nodes can reject the read of the item before the callback runs.
    t.like(error, hasRun ? { code: 'RINGLET_TIMEOUT', definite: true } : { definite: true });
    t.true(await theirs.add('k', 2));
  });

  test('a write with a short timeout is applied, or its error says whether it may have been', async (t, {
    both,
  }) => {
    const [mine, theirs] = both<number>();
    const keys = upTo(24).map(keyAt);
    const writes = keys.map((key, index) => mine.set(key, 1, { timeoutMs: 2 + 2 * index }));
    const outcomes = await Promise.allSettled(writes);
    const values = await theirs.getMany(keys);
    for (const [index, outcome] of outcomes.entries()) {
      if (outcome.status === 'fulfilled') t.is(values[index], 1);
      else if (!isRingletError(outcome.reason)) throw outcome.reason;
      else t.false(outcome.reason.definite && values[index] === 1, outcome.reason.message);
    }
  });

  test('a closed store rejects every call, and other stores keep working', async (t, stores) => {
    const spare = await stores.openSpare();
    const map = spare.map<object>(stores.name, { indexes });
    await map.set('k', { v: 1 });
    const underWay = map.update('k', () => ({ v: 2 })).catch(({ code }) => code);
    await spare.close();
    t.regex(JSON.stringify(await underWay), /^(\{"v":2\}|"RINGLET_(CLOSED|INTERRUPTED)")$/);
    for (const [what, call] of Object.entries(callsOf(spare, map, {}))) {
      const error = await t.throwsAsync(call, undefined, what);
      t.like(error, { code: 'RINGLET_CLOSED', definite: true }, what);
    }
    await spare.close();
    await t.notThrowsAsync(stores.both()[0].set('k', { v: 3 }));
  });

  test('closing a store ends a `setMany` whose stream is idle', async (t, stores) => {
    const spare = await stores.openSpare();
    const map = spare.map<number>(stores.name);
    async function* idleAfter(count: number) {
      yield* numbered(count);
      await new Promise(() => {});
    }
    const [started, empty] = [1, 0].map((count) => t.throwsAsync(map.setMany(idleAfter(count))));
    await askUntil(() => map.has(keyAt(0)));
    await spare.close();
    t.like(await started, { code: 'RINGLET_CLOSED', definite: false });
    for (const error of [await empty, await t.throwsAsync(map.setMany(idleAfter(0)))])
      t.like(error, { code: 'RINGLET_CLOSED', definite: true, completedCount: 0 });
  });

  test.needing('watches')(
    'closing a store ends its watches without an error',
    async (t, stores) => {
      const spare = await stores.openSpare();
      t.teardown(() => spare.close());
      const map = spare.map<number>(stores.name);
      const changes = map.watch();
      await map.set('k', 1);
      await nextOf(changes);
      const waiting = [changes.next(), map.watch().next()];
      await spare.close();
      const end = { done: true, value: undefined };
      t.deepEqual(await Promise.all(waiting), [end, end]);
      const late = await map
        .watch()
        .next()
        .catch(({ code }) => code);
      t.is(late, 'RINGLET_CLOSED');
    },
  );
}
