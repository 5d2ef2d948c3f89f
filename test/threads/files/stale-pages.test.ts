/** A disk loses a page write, so that some rows revert to older versions with valid checksums. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { inspect } from '../../../lib/cli/inspect.ts';
import type { Cluster, ClusterOptions } from '../../../lib/index.ts';
import { createOutput } from '../../../lib/terminal/output.ts';
import { verifyCopies } from '../../../workers/storage/backup/writer/backup-verifier.ts';
import { storeFilesIn } from '../../../workers/storage/directory/directory-names.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-format.ts';
import { openCluster } from '../../faults/damage/items.ts';
import { previewAndRecover } from '../../faults/damage/recovery.ts';
import { nodeIdsOf, StoreLayout } from '../../faults/damage/store-layout.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { convertToPartitionOrder } from '../../helpers/store/partition-order.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { partitionId } from '../../helpers/store/store-fixture.ts';
import { rootOf } from '../../helpers/store/table-layout.ts';

const keys = Array.from({ length: 400 }, (_, index) => `item${1000 + index}`);
const LOST = 'RINGLET_RECORD_CORRUPT';

interface Setup {
  /** The node that misses the last version of the items. */
  readonly lagging?: string;
  /** If true, some values are stored apart from their keys. */
  readonly hasLargeValues?: boolean;
  /** The number of keys that the last version adds to the reverted page. */
  readonly addedCount?: number;
}

/** Writes two versions of all items. `revert` gives one page of a node the first version again. */
async function prepare(t: ExecutionContext, nodes: number, setup: Setup = {}) {
  const dataDir = path.join(fs.realpathSync(quickFolder(t)), 'data');
  const open = (more: ClusterOptions = {}) =>
    openCluster({ dataDir, nodes, partitions: 8, seed: 1, requestTimeoutMs: 60_000, ...more });
  const write = async (version: string, lagging?: string) => {
    await using cluster = await open();
    if (lagging !== undefined) await cluster.node(lagging).kill();
    const sizeOf = (index: number) => (setup.hasLargeValues && index % 4 === 1 ? 500 : 0);
    await cluster.map('items').setMany(keys.map((key, at) => [key, version.padEnd(sizeOf(at))]));
    const length = version === 'v2' ? (setup.addedCount ?? 0) : 0;
    await cluster
      .map('items')
      .setMany(Array.from({ length }, (_, at) => [`${keys[200]}-${at}`, version]));
    if (lagging === undefined) await cluster.repair();
  };
  // Only the first run has short sequence numbers, so later versions keep their rows in the same pages.
  await write('v0');
  await write('v1');
  const fileOf = (node: string) => path.join(dataDir, `${node}.db`);
  const older = new Map(nodeIdsOf(nodes).map((node) => [node, fs.readFileSync(fileOf(node))]));
  await write('v2', setup.lagging);
  const revert = (node: string, page: 'leaf' | 'root' = 'leaf') => {
    const { replicas, file } = new StoreLayout(dataDir, node);
    const { extents } = [...replicas.values()].find(({ key }) => key.endsWith(keys[200]!))!;
    const start = page === 'leaf' ? extents[0]!.start : (rootOf('records') - 1) * PAGE_SIZE;
    const descriptor = fs.openSync(file, 'r+');
    fs.writeSync(descriptor, older.get(node)!, start, PAGE_SIZE, start);
    fs.closeSync(descriptor);
  };
  return { dataDir, open, revert };
}

/** Returns the distinct values and error codes of all items. */
async function outcomesOf(cluster: Cluster, options: { copy?: 'oldest' } = {}): Promise<string[]> {
  const read = (key: string) =>
    cluster
      .map<string>('items')
      .get(key, options)
      .then(
        (value) => `${value}`.trim(),
        ({ code }) => code,
      );
  return [...new Set<string>(await Promise.all(keys.map(read)))].sort();
}

function untilScrubbed(cluster: Cluster): Promise<unknown> {
  return askUntil(async () => (await cluster.stats())[0]!.nodes[0]!.counters.scrubPassCount > 0);
}

async function reportOf(dataDir: string): Promise<string> {
  const lines: string[] = [];
  const output = { ...createOutput(false), say: (line = '') => void lines.push(line) };
  const status = await inspect(dataDir, {}, { output, signal: new AbortController().signal });
  return status === 0 ? 'intact' : lines.join('\n');
}

test('inspect reports the stale keys of a single node, and recover accepts their loss', async (t) => {
  const { dataDir, open, revert } = await prepare(t, 1);
  t.is(await reportOf(dataDir), 'intact');
  revert('a');
  t.regex(await reportOf(dataDir), /a: .* may be stale.*item1.*accept this loss/s);
  await previewAndRecover(dataDir, () => {});
  t.is(await reportOf(dataDir), 'intact');
  await using cluster = await open();
  t.deepEqual(await outcomesOf(cluster), ['v1', 'v2']);
});

test('inspect and the verification of a copy use saved trees that are still in the log', async (t) => {
  const { dataDir, open, revert } = await prepare(t, 1);
  {
    await using cluster = await open({ flushOnClose: false });
    await cluster.map('items').set(keys[0]!, 'v3');
  }
  const verify = () => verifyCopies([storeFilesIn(dataDir, 'a')]);
  t.is(await reportOf(dataDir), 'intact');
  t.like(await verify(), [{ problem: null, hasStaleRecords: false }]);
  revert('a');
  t.regex(await reportOf(dataDir), /may be stale/);
  t.like(await verify(), [{ problem: null, hasStaleRecords: true }]);
});

test('the saved trees of a store with later commits raise no alarm', async (t) => {
  const { dataDir, open } = await prepare(t, 1);
  {
    await using cluster = await open();
    await cluster.map('items').set(keys[0]!, 'v3');
    await cluster.node('a').kill();
  }
  t.is(await reportOf(dataDir), 'intact');
  t.like(await verifyCopies([storeFilesIn(dataDir, 'a')]), [{ hasStaleRecords: false }]);
});

test('stale records are found before and after the migration of an older format', async (t) => {
  const { dataDir, open, revert } = await prepare(t, 1);
  revert('a');
  const { storePath, markPath } = storeFilesIn(dataDir, 'a');
  convertToPartitionOrder(storePath, markPath);
  t.regex(await reportOf(dataDir), /may be stale/);
  await using cluster = await open();
  t.like(await cluster.repair(), { isComplete: false });
});

test('a repair of a single node makes stale keys fail until they are overwritten', async (t) => {
  const { dataDir, open, revert } = await prepare(t, 1);
  revert('a');
  {
    await using cluster = await open();
    // These reads put the stale records into the read cache.
    for (let count = 0; count < 3; count++) await outcomesOf(cluster);
    t.like(await cluster.repair(), { isComplete: false });
    t.deepEqual(await outcomesOf(cluster), [LOST, 'v2']);
    await t.throwsAsync(cluster.map('items').getMany(keys), { code: LOST });
    await t.throwsAsync(cluster.map('items').count(), { code: LOST });
  }
  await using cluster = await open();
  const { damagedItems } = await cluster.repair();
  await cluster.map('items').setMany(damagedItems.map(({ key }) => [key, 'v2']));
  t.deepEqual(await outcomesOf(cluster), ['v2']);
  t.like(await cluster.repair(), { isComplete: true });
  await cluster.close();
  t.is(await reportOf(dataDir), 'intact');
});

test('a repair finds a page that reverts behind the page cache', async (t) => {
  const { open, revert } = await prepare(t, 1);
  await using cluster = await open();
  await untilScrubbed(cluster);
  revert('a');
  t.like(await cluster.repair({ partition: 3 }), { isComplete: false });
  await cluster.repair();
  t.deepEqual(await outcomesOf(cluster), [LOST, 'v2']);
});

test('the scrub finds stale records without a repair', async (t) => {
  const { open, revert } = await prepare(t, 1);
  revert('a');
  await using cluster = await open();
  await untilScrubbed(cluster);
  t.deepEqual(await outcomesOf(cluster), [LOST, 'v2']);
});

test('corrupt records in the same page do not hide the stale ones', async (t) => {
  const { open, revert } = await prepare(t, 1, { hasLargeValues: true });
  revert('a');
  await using cluster = await open();
  await outcomesOf(cluster);
  await cluster.repair();
  t.deepEqual(await outcomesOf(cluster), [LOST, 'v2']);
});

// The larger number splits the page.
for (const [page, addedCount] of [
  ['leaf', 1],
  ['leaf', 150],
  ['root', 150],
] as const) {
  test(`salvage distrusts a ${page} that lacks ${addedCount} of the listed keys`, async (t) => {
    const { open, revert } = await prepare(t, 1, { addedCount });
    revert('a', page);
    await using cluster = await open();
    await askUntil(async () => {
      const { damagedItems, damagedPartitions = [] } = await cluster.repair();
      return damagedItems.length + damagedPartitions.length > 0;
    });
    // An outdated root can put every page of this small table in doubt.
    const outcomes = (await outcomesOf(cluster)).filter((one) => page === 'leaf' || one !== 'v2');
    t.deepEqual(outcomes, page === 'leaf' ? [LOST, 'v2'] : [LOST]);
  });
}

test('peers restore stale records', async (t) => {
  const { dataDir, open, revert } = await prepare(t, 3);
  revert('b');
  t.regex(await reportOf(dataDir), /b: .* may be stale.*No writes are lost/s);
  await using cluster = await open();
  t.like(await cluster.repair(), { isComplete: true });
  t.deepEqual(await outcomesOf(cluster, { copy: 'oldest' }), ['v2']);
  await cluster.close();
  t.is(await reportOf(dataDir), 'intact');
});

test('a lagging replica does not vouch for writes that both other nodes have lost', async (t) => {
  const { open, revert } = await prepare(t, 3, { lagging: 'c' });
  revert('a');
  revert('b');
  await using cluster = await open();
  t.like(await cluster.repair(), { isComplete: false });
  t.deepEqual(await outcomesOf(cluster), [LOST, 'v2']);
});

test('a copy is compared with the checksums of its node if they are given', async (t) => {
  const { dataDir } = await prepare(t, 1);
  const treeChecksums = new Map([[partitionId(0), 'the checksum of other records']]);
  const verdicts = await verifyCopies([{ ...storeFilesIn(dataDir, 'a'), treeChecksums }]);
  t.like(verdicts, [{ problem: null, hasStaleRecords: true }]);
});

test('a backup of a running node reports its stale records', async (t) => {
  const { dataDir, open, revert } = await prepare(t, 1);
  revert('a');
  await using cluster = await open();
  // This write outdates the saved trees, so only those of the running node can show the loss.
  await cluster.map('other').set('key', 1);
  await t.throwsAsync(cluster.backup(`${dataDir}-backup`), { message: /was saved, but/ });
});

test('a backup first restores stale records from the peers', async (t) => {
  const { dataDir, open, revert } = await prepare(t, 3);
  revert('a');
  await using cluster = await open();
  await using restored = await open({ dataDir: (await cluster.backup(`${dataDir}-backup`)).path });
  t.deepEqual(await outcomesOf(restored, { copy: 'oldest' }), ['v2']);
});
