/** Tests the index entries that a transaction lists in its intent, in virtual time. */

import test, { type ExecutionContext } from 'ava';
import type { Client, ClientPutResult } from '../../lib/client/client.ts';
import { exportLines } from '../../lib/cluster/export.ts';
import { type RecordKey, splitRecordKey } from '../../lib/core/base/address.ts';
import { RingletError } from '../../lib/core/errors.ts';
import { withExpiry } from '../../lib/index.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { endOf } from '../helpers/cluster/interruptions.ts';
import { countPending } from '../helpers/cluster/pending-writes.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { listOf } from '../helpers/runner/list-of.ts';

type Row = { readonly n: number | number[] };
/** The kinds of records: an intent, an index entry and an item. */
type Kind = 'transaction' | 'index' | 'map';
/** A `lost` write never completes, a `skipped` one succeeds without effect, and the other two fail with a definite or an indefinite error. */
type Fault = 'lost' | 'skipped' | 'unavailable' | 'timeout';

const DELAY_MS = 20;
/** The time for which the items and entries of the last intent are deferred. */
const DEFERRAL_MS = 50;

/** Opens a cluster whose items `a` and `b` have the indexed value 1. */
async function open() {
  // Link latency counts as a fault, with which no partition is known to be available.
  const cluster = SimulatedCluster.open({
    seed: 1,
    nodes: 3,
    partitions: 8,
    syncMs: 1,
    readsDirectly: true,
    requestTimeoutMs: 1000,
  });
  const faults = new Map<string, Fault>();
  const state = { isHealthy: true, inFlightCount: 0, inFlightCountMax: 0 };
  /** The kinds of the writes that were started, by the virtual time at which that happened. */
  const rounds = new Map<number, Set<string>>();
  const kindOf = (key: RecordKey) => splitRecordKey(key).kind;

  function start() {
    const started = replaceSequencer(cluster);
    const client = started.environment.client as Client;
    const { startPut } = client;
    client.mayRecall = (...request) =>
      state.isHealthy && cluster.world.clients[0]!.mayRecall(...request);
    client.startPut = (partition, key, write, settings, onDone, onFailed) => {
      const fault = faults.get(kindOf(key));
      rounds.set(cluster.nowMs, (rounds.get(cluster.nowMs) ?? new Set()).add(kindOf(key)));
      if (fault === 'lost') return 0 as never;
      if (fault === 'skipped') {
        void cluster.sleep(1).then(() => onDone({ context: null } as ClientPutResult));
        return 0 as never;
      }
      state.inFlightCountMax = Math.max(state.inFlightCountMax, ++state.inFlightCount);
      const ending =
        <T>(end: (outcome: T) => void) =>
        (outcome: T) => {
          state.inFlightCount--;
          end(outcome);
        };
      if (fault === undefined)
        return startPut(partition, key, write, settings, ending(onDone), ending(onFailed));
      const definite = fault === 'unavailable';
      const code = definite ? 'RINGLET_UNAVAILABLE' : 'RINGLET_TIMEOUT';
      const error = new RingletError(code, 'injected', { definite });
      void cluster.sleep(definite ? 1 : settings.timeoutMs).then(() => ending(onFailed)(error));
      return 0 as never;
    };
    return started;
  }

  let process = start();
  const map = () => cluster.map<Row>('m', { indexes: { n: 'n' } });
  const write = (n: Row['n'], keys: Iterable<string> = 'ab') =>
    cluster.transaction(
      [...keys].map((key) => [map(), key] as const),
      (rows) => rows.map(() => ({ n })),
    );
  await cluster.settle(map().count({ index: 'n' }));
  await cluster.settle(write(1));
  await cluster.run(1000);
  rounds.clear();

  return {
    cluster,
    state,
    map,
    write,
    process: () => process,
    fail: (kind: Kind, fault: Fault) => faults.set(kind, fault),
    heal: () => faults.clear(),
    /** Keeps the stored intents from being removed. Single writes then store their entries without one. */
    keepIntents: () => {
      faults.set('transaction', 'unavailable');
      state.isHealthy = false;
    },
    /** Returns the kinds of the writes of each round since the last call. */
    takeRounds: () => {
      const taken = [...rounds.values()].map((kinds) => [...kinds].sort().join('+'));
      rounds.clear();
      return taken;
    },
    /** Makes the writes of index entries slower than all others. */
    delayEntries: () => {
      process.delays.request = (key) => (kindOf(key) === 'index' ? DELAY_MS : 0);
    },
    /** Starts the next process. The previous one must have crashed or closed. */
    restart: () => {
      faults.clear();
      process = start();
      rounds.clear();
    },
    fillDisks: () => {
      for (const node of cluster.nodeIds.map((id) => cluster.node(id))) {
        node.crash();
        node.fillDisk();
        node.restart();
      }
    },
    /** Asserts that a scan, an index query and an index count all find these values. */
    async check(t: ExecutionContext, expected: Record<string, number>) {
      const entries = Object.entries(expected).map(([key, n]) => [key, { n }]);
      t.deepEqual(await cluster.settle(listOf(map().entries())), entries);
      t.deepEqual((await cluster.settle(listOf(map().entries({ index: 'n' })))).sort(), entries);
      t.is(await cluster.settle(map().count({ index: 'n' })), entries.length);
    },
  };
}

/** Returns a cluster whose process has crashed after storing the intent, but none of its entries and items. */
async function crashBeforeEntries() {
  const fixture = await open();
  fixture.fail('index', 'lost');
  fixture.fail('map', 'lost');
  void endOf(fixture.write(2));
  await fixture.cluster.run(100);
  fixture.process().crash();
  fixture.restart();
  return fixture;
}

test('a transaction with new index entries takes one durable round', async (t) => {
  const { cluster, write, takeRounds, check } = await open();
  await cluster.settle(write(1, 'cd'));
  t.deepEqual(takeRounds(), ['transaction']);
  await cluster.run(2 * DEFERRAL_MS);
  t.deepEqual(takeRounds(), ['index+map']);
  await cluster.settle(write(2, 'ef'));
  t.deepEqual(takeRounds(), ['transaction']);
  await check(t, { a: 1, b: 1, c: 1, d: 1, e: 2, f: 2 });
});

test('the entries beyond 256 precede the intent', async (t) => {
  const { cluster, write, takeRounds } = await open();
  const values = (length: number) => Array.from({ length }, (_, index) => index);
  await cluster.settle(write(values(128), 'cd'));
  t.deepEqual(takeRounds(), ['transaction']);
  await cluster.run(2 * DEFERRAL_MS);
  takeRounds();
  await cluster.settle(write(values(129), 'ef'));
  t.deepEqual(takeRounds(), ['index', 'transaction']);
});

test('the entries of concurrent transactions are subject to backpressure [slow]', async (t) => {
  const { cluster, state, write } = await open();
  const values = Array.from({ length: 128 }, (_, index) => index);
  const keys = Array.from({ length: 24 }, (_, index) => [`c${index}`, `d${index}`]);
  await cluster.settle(Promise.all(keys.map((pair) => write(values, pair))));
  t.true(state.inFlightCountMax < 4096 + 512, `${state.inFlightCountMax} writes`);
});

test('an index partition that is known to be unavailable fails only the transactions that need it', async (t) => {
  const { cluster, state, map, write, fail, heal, check } = await open();
  state.isHealthy = false;
  fail('index', 'unavailable');
  // The first transaction runs alone, and the others would share a write.
  const calls = [write(1), write(1), write(1), write(2)];
  const results = await cluster.settle(Promise.allSettled(calls));
  t.deepEqual(
    results.map((result) => result.status === 'rejected' && result.reason.definite),
    [false, false, false, true],
  );
  t.deepEqual(await cluster.settle(map().get('a')), { n: 1 });
  heal();
  await cluster.run(3000);
  await check(t, { a: 1, b: 1 });
});

for (const fault of ['unavailable', 'timeout'] as const) {
  test(`reads show a commit whose index partition fails afterward (${fault})`, async (t) => {
    const { cluster, process, map, write, fail, heal, restart, check } = await open();
    fail('index', fault);
    await cluster.settle(write(2));
    await cluster.run(3000);
    await check(t, { a: 2, b: 2 });
    heal();
    await cluster.run(10_000);
    // The next process has no deferred writes, so it shows that the entries were retried.
    process().crash();
    restart();
    t.deepEqual(await cluster.settle(map().get('a', { copy: 'any' })), { n: 2 });
    await check(t, { a: 2, b: 2 });
  });
}

for (const fault of [null, 'timeout'] as const) {
  test(`a rejected intent aborts its transaction once the entries have ${fault ? 'failed' : 'been stored'}`, async (t) => {
    const { cluster, state, process, write, fail, heal, delayEntries, check } = await open();
    delayEntries();
    fail('transaction', 'unavailable');
    if (fault !== null) fail('index', fault);
    t.like(await cluster.settle(t.throwsAsync(write(2))), { definite: true });
    t.is(state.inFlightCount, 0);
    t.is(countPending(process().items), 0);
    heal();
    await cluster.run(3000);
    await check(t, { a: 1, b: 1 });
  });
}

test('an entry with an unknown outcome does not make a rejected intent indefinite', async (t) => {
  const { cluster, process, write, fail } = await open();
  const client = process().environment.client as Client;
  const { startPut } = client;
  // The intent fails last, so the error of the entries is the one that is reported.
  client.startPut = (...request) => {
    const delayMs = splitRecordKey(request[1]).kind === 'transaction' ? 2000 : 0;
    void cluster.sleep(delayMs).then(() => startPut(...request));
    return 0 as never;
  };
  fail('transaction', 'unavailable');
  fail('index', 'timeout');
  t.like(await cluster.settle(t.throwsAsync(write(2))), { definite: true });
});

test('a crash between the intent and its entries leaves a complete index', async (t) => {
  const { check } = await crashBeforeEntries();
  await check(t, { a: 2, b: 2 });
});

test('a crash between the items and their entries leaves a complete index', async (t) => {
  const { cluster, process, write, fail, restart, check } = await open();
  fail('index', 'unavailable');
  await cluster.settle(write(2));
  await cluster.run(3000);
  process().crash();
  restart();
  await check(t, { a: 2, b: 2 });
});

test('a crash between the entries and their intent changes nothing', async (t) => {
  const { cluster, process, write, fail, restart, check } = await open();
  fail('transaction', 'lost');
  void endOf(write(2));
  await cluster.run(100);
  process().crash();
  restart();
  await check(t, { a: 1, b: 1 });
});

test('a replay that cannot store the entries of its intent blocks only the index', async (t) => {
  const { cluster, map, fail, heal, check } = await crashBeforeEntries();
  fail('index', 'unavailable');
  t.deepEqual(await cluster.settle(map().get('a')), { n: 2 });
  heal();
  await check(t, { a: 2, b: 2 });
});

test('a replay neither shortens nor restores the entries that later writes have changed', async (t) => {
  const { cluster, process, map, keepIntents, restart, check } = await open();
  const items = [...'ab'].map((key) => [map(), key] as const);
  const expiring = () => withExpiry({ n: 2 }, { ttlMs: 2000 });
  await cluster.settle(cluster.transaction(items, (rows) => rows.map(expiring)));
  keepIntents();
  await cluster.settle(Promise.all([map().set('a', { n: 2 }), map().set('b', { n: 3 })]));
  await cluster.run(50);
  process().crash();
  restart();
  await check(t, { a: 2, b: 3 });
  await cluster.run(3000);
  await check(t, { a: 2, b: 3 });
});

test('a count does not trust an entry that a replay restores after a clean shutdown', async (t) => {
  const { cluster, process, map, write, fail, keepIntents, restart, check } = await open();
  await cluster.settle(write(2));
  keepIntents();
  await cluster.settle(map().set('b', { n: 3 }));
  await cluster.run(DEFERRAL_MS + DELAY_MS);
  // Earlier releases did not wait for the removal of intents before they marked a shutdown as clean.
  fail('transaction', 'skipped');
  await cluster.settle(process().items.close()!);
  // The nodes collect the tombstone of the entry while the intent is still stored.
  await cluster.run(300_000);
  restart();
  t.is(await cluster.settle(map().count({ index: 'n' })), 2);
  await check(t, { a: 2, b: 3 });
});

test('on a full disk, the next process finds the missing entries in the intent', async (t) => {
  const { cluster, process, map, fillDisks, check } = await crashBeforeEntries();
  fillDisks();
  await check(t, { a: 2, b: 2 });
  t.deepEqual(await cluster.settle(map().get('a', { copy: 'any' })), { n: 2 });
  const source = { ...process().environment, countHints: async () => new Map() };
  const lines = await cluster.settle(listOf(exportLines(source, {})));
  t.deepEqual(
    lines.map((line) => JSON.parse(line).json),
    [{ n: 2 }, { n: 2 }],
  );
});

test('on a full disk, scans show a transaction whose entries are not stored', async (t) => {
  const { cluster, write, delayEntries, fillDisks, check } = await open();
  delayEntries();
  await cluster.settle(write(2));
  await cluster.run(DEFERRAL_MS + DELAY_MS / 2);
  fillDisks();
  await cluster.run(3000);
  await check(t, { a: 2, b: 2 });
  for (const id of cluster.nodeIds) cluster.node(id).fillDisk(false);
  await cluster.run(5000);
  await check(t, { a: 2, b: 2 });
});
