/** A clean close passes its counts to the next open, unless data may have changed. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { countWork, emptyWorkCounts } from '../../../lib/core/base/work-counts.ts';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { ExpiringItems } from '../../../lib/maps/sequencer/tracking/expiring-items.ts';
import { runCommand } from '../../helpers/command/command.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const ITEM_COUNT = 300;

/** Creates a directory whose last process has counted the items of the map "m". */
async function prepare(t: ExecutionContext, own: ClusterOptions = {}) {
  const options = { dataDir: path.join(temporaryFolder(t), 'data'), nodes: 3, threads: 1, ...own };
  await using cluster = await Cluster.open(options);
  const map = cluster.map<number>('m');
  await map.setMany(Array.from({ length: ITEM_COUNT }, (_, at) => [`k${at}`, at] as const));
  t.is(await map.count(), ITEM_COUNT);
  return options as typeof options & { dataDir: string };
}

/** Returns the count of "m", and whether it came from the cache. */
async function count(cluster: Cluster) {
  const map = cluster.map<number>('m');
  await map.get('k0');
  const work = emptyWorkCounts();
  const count = await countWork(work, () => map.count());
  return { count, isCached: work.roundTrips === 0 };
}

async function reopen(options: ClusterOptions) {
  await using cluster = await Cluster.open(options);
  return await count(cluster);
}

/** Checks that the count agrees with a listing, after some of the items were lost. */
async function checkLoss(t: ExecutionContext, options: ClusterOptions) {
  await using cluster = await Cluster.open(options);
  const found = await count(cluster);
  const keys = await listOf(cluster.map('m').keys());
  t.true(keys.length < ITEM_COUNT);
  t.is(found.count, keys.length);
}

test('a count survives clean restarts, and follows the writes in between', async (t) => {
  const options = await prepare(t);
  t.deepEqual(await reopen(options), { count: ITEM_COUNT, isCached: true });
  {
    await using cluster = await Cluster.open(options);
    await cluster.map('m').set('new', 1);
    await cluster.map('m').set('k1', 1);
    await cluster.map('m').delete('k2');
    await cluster.map('m').delete('k3');
  }
  t.like(await reopen(options), { count: ITEM_COUNT - 1 });
  t.deepEqual(await reopen(options), { count: ITEM_COUNT - 1, isCached: true });
});

test('a count that includes an expiring item is not saved', async (t) => {
  const options = await prepare(t);
  {
    await using cluster = await Cluster.open(options);
    await cluster.map('m').set('lease', 1, { ttlMs: 3_600_000 });
    t.is(await cluster.map('m').count(), ITEM_COUNT + 1);
  }
  t.deepEqual(await reopen(options), { count: ITEM_COUNT + 1, isCached: false });
});

test('a crash voids the saved counts', async (t) => {
  const options = await prepare(t);
  const child = await SharedProcess.start(t, options);
  await child.call((cluster) => cluster.map('m').set('new', 1));
  await child.kill();
  t.deepEqual(await reopen(options), { count: ITEM_COUNT + 1, isCached: false });
});

test('a restore voids the saved counts', async (t) => {
  const options = await prepare(t);
  const backup = path.join(temporaryFolder(t), 'backup');
  {
    await using cluster = await Cluster.open(options);
    await cluster.backup(backup);
  }
  const dataDir = path.join(temporaryFolder(t), 'restored');
  await Cluster.restore(backup, dataDir);
  t.deepEqual(await reopen({ ...options, dataDir }), { count: ITEM_COUNT, isCached: false });
});

// Each set of three nodes loses other partitions. With this seed, the record that holds the hints
// survives the loss of "abc".
for (const lost of ['abc', 'bcd', 'cde', 'ace']) {
  test(`a recovery from the loss of nodes ${lost} voids the saved counts [slow]`, async (t) => {
    const options = await prepare(t, { nodes: 5, seed: 1 });
    for (const node of lost) fs.rmSync(path.join(options.dataDir, `${node}.db`));
    t.like(await runCommand(['recover', options.dataDir, '--yes']), { status: 0 });
    await checkLoss(t, options);
  });

  test(`a process that uses no map voids the saved counts by wiping nodes ${lost} [slow]`, async (t) => {
    const options = await prepare(t, { nodes: 5, seed: 1 });
    {
      await using cluster = await Cluster.open(options);
      for (const node of lost) await cluster.node(node).wipe();
      for (const node of lost) await cluster.node(node).restart();
      await cluster.repair();
    }
    await checkLoss(t, options);
  });
}

test('a wipe that loses the record of sequence numbers does not make the cluster look new [slow]', async (t) => {
  for (const id of 'abc') {
    const options = await prepare(t, { replication: { n: 1 }, seed: 1, threads: 0 });
    {
      await using cluster = await Cluster.open(options);
      await cluster.node(id).wipe();
      await cluster.node(id).restart();
      await cluster.repair();
    }
    // A watch would skip its scan for expiry times if the hints said that no map has any.
    await using cluster = await Cluster.open(options);
    await cluster.map('m').get('k0');
    const hasNoneIn = ExpiringItems.prototype.hasNoneIn;
    const results: boolean[] = [];
    ExpiringItems.prototype.hasNoneIn = function (range) {
      results.push(hasNoneIn.call(this, range));
      return results.at(-1)!;
    };
    try {
      const watch = cluster.map('m').watch();
      await watch.ready;
      await watch.return();
    } finally {
      ExpiringItems.prototype.hasNoneIn = hasNoneIn;
    }
    t.false(results[0], `node ${id}`);
  }
});
