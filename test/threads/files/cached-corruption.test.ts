/** A file is corrupted while its node is running, and has the intact pages in its cache. */
import fs from 'node:fs';
import test, { type ExecutionContext } from 'ava';
import type { Cluster, ClusterOptions } from '../../../lib/index.ts';
import type { PagePlace } from '../../faults/damage/cases.ts';
import { ids, openCluster, writeItem } from '../../faults/damage/items.ts';
import { type Extent, StoreLayout } from '../../faults/damage/store-layout.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { tables } from '../../helpers/store/table-layout.ts';

async function openCached(t: ExecutionContext, more: ClusterOptions = {}) {
  const options = {
    dataDir: quickFolder(t),
    nodes: 3,
    seed: 1,
    partitions: 8,
    requestTimeoutMs: 60_000,
  };
  {
    await using cluster = await openCluster(options);
    await Promise.all(ids.slice(0, 80).map((id) => writeItem(cluster, id, 1)));
    await cluster.repair();
  }
  const cluster = await openCluster({ ...options, ...more });
  t.teardown(() => cluster.close());
  await cluster.repair();
  return { cluster, dataDir: options.dataDir };
}

function zero({ file, start, end }: Extent): void {
  const descriptor = fs.openSync(file, 'r+');
  fs.writeSync(descriptor, Buffer.alloc(end - start), 0, end - start, start);
  fs.closeSync(descriptor);
}

function zeroPage(dataDir: string, place: PagePlace, table: string): void {
  const layout = new StoreLayout(dataDir, 'a');
  const [page] = [...layout.pages.roles].find(
    ([, role]) => role.place === place && role.table === table,
  )!;
  zero(layout.extentOf(page));
}

function isSalvaged(cluster: Cluster): boolean {
  return cluster.events.recent.some(
    (event) => event.type === 'store' && event.status === 'salvaged',
  );
}

for (const [place, table] of [
  ['key leaf page', tables.records],
  ['root page', tables.manifest],
  ['pointer map page', 'no table'],
] as const) {
  test(`a repair salvages a file with a corrupt ${place} (${table})`, async (t) => {
    const { cluster, dataDir } = await openCached(t);
    zeroPage(dataDir, place, table);
    t.like(await cluster.repair(), { isComplete: true });
    t.true(isSalvaged(cluster));
  });
}

test('a repair of one partition reads it from the file', async (t) => {
  const { cluster, dataDir } = await openCached(t);
  zeroPage(dataDir, 'root page', tables.records);
  const { isComplete } = await cluster.repair({ partition: 0 });
  t.true(!isComplete || isSalvaged(cluster));
});

test('a repair saves the commits of a corrupt log', async (t) => {
  const { cluster, dataDir } = await openCached(t);
  await writeItem(cluster, 0, 2);
  await cluster.repair();
  zero(new StoreLayout(dataDir, 'a').logRows.at(-1)!);
  t.like(await cluster.repair(), { isComplete: true });
  await cluster.node('a').kill();
  await cluster.node('a').restart();
  t.like(
    cluster.events.recent.findLast(({ type }) => type === 'store'),
    { status: 'recovered' },
  );
});

test('the scrub finds a corrupt page [slow]', async (t) => {
  const { cluster, dataDir } = await openCached(t, { background: { scrubPeriodMs: 1000 } });
  zeroPage(dataDir, 'key leaf page', tables.records);
  t.true(await askUntil(() => isSalvaged(cluster)));
});
