/**
 * Fails if a call of a map has a quadratic cost. Each workload runs at two sizes, while V8 counts how often each
 * block of code runs. Functions are compared one by one, so large linear costs cannot hide a small quadratic one.
 * V8 does not count the work inside built-in functions, such as copying an array.
 */
import { Session } from 'node:inspector/promises';
import v8 from 'node:v8';
import vm from 'node:vm';
import type { ItemKey, SnapshotMap, TransactionMap, WatchOptions } from '../../../lib/index.ts';
import type { Row, Tuned, Tuning } from '../../helpers/isolation/tuned-cluster.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';

const LONG = { timeoutMs: 600_000 };
const SMALL = 20;
const LARGE = 10 * SMALL;
/** A linear cost grows by a factor of 10, a sort by about 17, and a quadratic cost by 100. */
const GROWTH_MAX = 40;
/** Smaller figures are ignored, because some code runs only from a certain size on, and the heap has noise. */
const COUNT_MIN = LARGE ** 2 / 4;
const BYTES_MIN = 2 ** 19;
const BYTES_GROWTH_MAX = 20;
const countedFiles = /\/lib\/((maps\/|core\/base\/(sorted-map|key-queue|deadlines)).*)/;

// Optimized code does not count its calls.
v8.setFlagsFromString('--expose-gc --no-turbofan --no-maglev');
const collectGarbage: () => void = vm.runInNewContext('gc');
const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
// Only the code that is compiled from now on has counters.
const { keyAt, openTuned, rowsUpTo, upTo } = await import(
  '../../helpers/isolation/tuned-cluster.ts'
);

/** The map starts with `size` rows. A workload calls `atPeak` when it holds the most memory. */
type Workload = (tuned: Tuned, size: number, atPeak: () => void) => Promise<unknown>;

const withValue = (equals: number) => ({ index: 'value', equals }) as const;
const negate = (row?: Row): Row => ({ value: -1 - row!.value });

/** Makes each kind of small read for each row, and then each kind of large read once. */
async function readAll(rows: SnapshotMap<Row>, size: number): Promise<void> {
  for (const at of upTo(size)) {
    await rows.get(keyAt(at));
    await rows.page({ gte: keyAt(at), limit: 2 });
    await rows.count({ prefix: keyAt(at) });
    await listOf(rows.values(withValue(at)));
    await rows.count(withValue(at));
  }
  await rows.getMany(upTo(size).map(keyAt));
  for (const query of [{}, { index: 'value' }]) {
    await listOf(rows.values(query));
    await rows.count(query);
  }
}

/** Reads the first and the last row repeatedly, by key and by index. */
async function readEnds(rows: SnapshotMap<Row>, count: number): Promise<void> {
  for (const at of upTo(2 * count)) {
    await rows.first({ reverse: at % 2 === 1 });
    await rows.first({ index: 'value', reverse: at % 2 === 1 });
  }
}

function inOneTransaction(
  step: (rows: TransactionMap<Row>, at: number) => Promise<unknown>,
): Workload {
  return ({ cluster, rows }, size, atPeak) =>
    cluster.transaction(async (tx) => {
      for (const at of upTo(size)) await step(tx.map(rows), at);
      atPeak();
    });
}

/** Opens a transaction for each row, and writes while all of them are open. */
function inManyTransactions(
  callback: (rows: TransactionMap<Row>, at: number) => Promise<unknown>,
  write: (tuned: Tuned) => Promise<unknown>,
): Workload {
  return async (tuned, size, atPeak) => {
    const { cluster, rows } = tuned;
    const written = cluster
      .sleep(100)
      .then(() => write(tuned))
      .then(atPeak);
    await Promise.all(
      upTo(size).map((at) =>
        cluster.transaction((tx) => callback(tx.map(rows), at).then(() => written)),
      ),
    );
  };
}

/** Opens a watch for each row, and writes one item for each, both alone and in one transaction. */
function withWatches(
  optionsOf: (at: number) => WatchOptions,
  keyOf: (at: number) => ItemKey,
): Workload {
  return async ({ cluster, numbers }, size, atPeak) => {
    // A watch looks for another one's expiry times only if the map has an expiring item.
    await numbers.set('expiring', 0, { ttlMs: 600_000 });
    const watches = upTo(size).map((at) => numbers.watch(optionsOf(at)));
    await Promise.all(watches.map(({ ready }) => ready));
    for (const at of upTo(size)) await numbers.set(keyOf(at), 1);
    await cluster.transaction(async (tx) => {
      for (const at of upTo(size)) await tx.map(numbers).set(keyOf(at), 2);
    });
    atPeak();
    for (const watch of watches) await watch.return();
  };
}

const workloads: Record<string, Workload> = {
  'plain reads and writes': async ({ rows }, size, atPeak) => {
    await readAll(rows, size);
    for await (const key of rows.keys()) await rows.update(key, negate);
    atPeak();
    await rows.clear();
  },
  'pops of a queue': async ({ rows }, size) => {
    for (const at of upTo(size)) {
      await rows.first({ index: 'value' });
      await rows.first();
      // The deletes run ahead of the reads, so the cache first learns of them as single rows.
      await rows.delete(keyAt(at));
      await rows.delete(keyAt(at + 1));
    }
  },
  'reads past deleted items': async ({ rows }, size) => {
    for (const at of upTo(size - 1)) await rows.delete(keyAt(at));
    await readEnds(rows, size);
  },
  'reads past expired items': async ({ cluster, rows }, size) => {
    await rows.setMany(rowsUpTo(size), { ttlMs: 10_000 });
    await listOf(rows.values({ index: 'value' }));
    await cluster.sleep(10_000);
    await readEnds(rows, size);
    await cluster.snapshot((view) => readEnds(view.map(rows), size));
  },
  'reads of changed items in a snapshot': ({ cluster, rows }, size, atPeak) =>
    cluster.snapshot(async (view) => {
      await rows.updateMany(negate);
      await readAll(view.map(rows), size);
      atPeak();
    }),
  'reads of own writes': ({ cluster, rows }, size, atPeak) =>
    cluster.transaction(async (tx) => {
      await tx.map(rows).updateMany(negate);
      await readAll(tx.map(rows), size);
      atPeak();
      await tx.map(rows).clear();
    }, LONG),
  'find-or-creates in one transaction': inOneTransaction(
    async (rows, at) => (await rows.first(withValue(-at))) ?? rows.add(`new ${at}`, { value: -at }),
  ),
  'pops in one transaction': inOneTransaction(async (rows) => {
    await rows.first({ index: 'value' });
    await rows.delete((await rows.first())!.key);
  }),
  'appends in one transaction': inOneTransaction(async (rows, at) => {
    await rows.first({ reverse: true });
    await rows.first({ index: 'value', reverse: true });
    await rows.set(keyAt(LARGE + at), { value: LARGE + at });
  }),
  'open transactions with separate keys': inManyTransactions(
    (rows, at) => rows.update(keyAt(at), negate),
    ({ rows }) => rows.updateMany(negate),
  ),
  'open transactions with separate index ranges': inManyTransactions(
    async (rows, at) => {
      await rows.count(withValue(at));
      await rows.set(`new ${at}`, { value: at });
    },
    ({ rows }) => rows.updateMany(negate),
  ),
  'open transactions with one hot key': inManyTransactions(
    (rows) => rows.update(keyAt(0), negate),
    async () => {},
  ),
  'open snapshots of one hot key': async ({ cluster, rows }, size, atPeak) => {
    const written = Promise.withResolvers<void>();
    const reads = [];
    for (const value of upTo(size)) {
      reads.push(cluster.snapshot((view) => written.promise.then(() => view.map(rows).get('hot'))));
      await rows.set('hot', { value });
    }
    atPeak();
    written.resolve();
    await Promise.all(reads);
  },
  'open watches of separate keys': withWatches((at) => ({ key: keyAt(at) }), keyAt),
  'open watches of separate groups': withWatches(
    (at) => ({ group: keyAt(at) }),
    (at) => [keyAt(at), 'a'],
  ),
  'open watches of one idle range': withWatches(() => ({ prefix: 'expiring' }), keyAt),
  'gets of items whose expiry is held': async ({ cluster, numbers, delays }, size, atPeak) => {
    const keys = upTo(size).map(keyAt);
    await numbers.setMany(
      keys.map((key) => [key, 0]),
      { ttlMs: 500 },
    );
    delays.request = () => 1000;
    const updates = keys.map((key) => numbers.update(key, () => 1, { ttlMs: 60_000 }));
    await cluster.sleep(600);
    await Promise.all([
      ...updates,
      ...keys.map((key) => numbers.get(key)),
      cluster.sleep(100).then(atPeak),
    ]);
  },
};

/** Returns the count of each function's busiest block since the last call. */
async function takeCounts(): Promise<Map<string, number>> {
  const counts = new Map<string, number>();
  for (const { url, functions } of (await session.post('Profiler.takePreciseCoverage')).result) {
    const file = countedFiles.exec(url)?.[1];
    for (const { functionName, ranges } of file === undefined ? [] : functions)
      counts.set(
        `${file}, ${functionName || 'a callback'} at offset ${ranges[0]!.startOffset}`,
        Math.max(...ranges.map(({ count }) => count)),
      );
  }
  return counts;
}

/** Returns the size of the live objects, without compiled code. */
function liveBytes(): number {
  collectGarbage();
  return v8
    .getHeapSpaceStatistics()
    .filter(({ space_name }) => !/code|trusted/.test(space_name))
    .reduce((sum, space) => sum + space.space_used_size, 0);
}

async function measure(workload: Workload, tuning: Tuning, size: number) {
  const tuned = openTuned({ ...tuning, hasAssertions: false });
  await tuned.run(() => tuned.rows.setMany(rowsUpTo(size)));
  await takeCounts();
  const samples = [liveBytes()];
  await tuned.run(() => workload(tuned, size, () => samples.push(liveBytes())));
  return { bytes: Math.max(...samples) - samples[0]!, counts: await takeCounts() };
}

for (const [name, workload] of Object.entries(workloads)) {
  // The caches matter only to the reads of one caller. Without them, the nodes pass deleted and expired rows.
  for (const isCached of /^(open|gets|reads past|pops of)/.test(name) ? [true] : [false, true]) {
    test(`${isCached ? 'cached' : 'uncached'}: ${name} have no quadratic cost [slow]`, async (t) => {
      const small = await measure(workload, { isCached }, SMALL);
      const large = await measure(workload, { isCached }, LARGE);
      t.true(Math.max(...large.counts.values()) >= LARGE);
      const quadratic = [...large.counts]
        .filter(
          ([place, count]) =>
            count > Math.max(COUNT_MIN, GROWTH_MAX * (small.counts.get(place) ?? 0)),
        )
        .map(([place, count]) => `${place}: from ${small.counts.get(place) ?? 0} to ${count}`);
      t.log(`The memory grows from ${small.bytes} to ${large.bytes} bytes.`);
      t.deepEqual(quadratic, []);
      t.true(large.bytes < BYTES_GROWTH_MAX * Math.max(BYTES_MIN, small.bytes));
    });
  }
}
