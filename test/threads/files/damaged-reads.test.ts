/** Tests batched gets and pages on store files whose damage no row checksum reveals. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { string } from '../../../lib/core/base/codecs.ts';
import { Cluster } from '../../../lib/index.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-format.ts';
import { requestsAlone } from '../../helpers/cluster/request-checks.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { damageOptions } from '../../helpers/store/store-damage.ts';
import { rootOf, StoredRows } from '../../helpers/store/table-layout.ts';

const keys = Array.from({ length: 16 }, (_, index) => `k${10 + index}`);
const wanted = keys.slice(2, 14);
const expected = wanted.map((key) => `new ${key}`);
const range = { gte: wanted[0], limit: wanted.length };

const bucketOf = (cluster: Cluster) => cluster.bucket('b', { codec: string });

const reads: Record<string, (cluster: Cluster) => Promise<unknown[]>> = {
  'map getMany': (cluster) => cluster.map('m').getMany(wanted),
  'map page': (cluster) => listOf(cluster.map('m').values(range)),
  'bucket getMany [slow]': async (cluster) =>
    (await bucketOf(cluster).getMany(wanted)).map(({ value }) => value),
  'bucket page [slow]': async (cluster) =>
    (await bucketOf(cluster).page(range)).items.map(({ entry }) => entry.value),
};

function open(dataDir: string, nodes: number): Promise<Cluster> {
  return Cluster.open({ ...damageOptions, background: requestsAlone, dataDir, nodes });
}

async function write(dataDir: string, nodes: number, version: string): Promise<string> {
  await using cluster = await open(dataDir, nodes);
  for (const store of [cluster.map('m'), bucketOf(cluster)]) {
    await Promise.all(keys.map((key) => store.set(key, `${version} ${key}`)));
  }
  await cluster.repair();
  return dataDir;
}

/** Each read needs its own copy of the files, because it may repair them. */
function copyOf(t: ExecutionContext, dataDir: string): string {
  const copy = quickFolder(t);
  fs.cpSync(dataDir, copy, { recursive: true });
  return copy;
}

const fileOf = (dataDir: string, nodeId: string) => path.join(dataDir, `${nodeId}.db`);

for (const [name, read] of Object.entries(reads)) {
  test.serial(`${name}: a hidden first or last row fails the read with N=1`, async (t) => {
    const intact = await write(quickFolder(t), 1, 'new');
    for (const keySuffix of [wanted[0]!, wanted.at(-1)!]) {
      const dataDir = copyOf(t, intact);
      new StoredRows(fileOf(dataDir, 'a')).hide({ keySuffix });
      await using cluster = await open(dataDir, 1);
      t.regex(
        await read(cluster).then(String, (error) => error.code),
        /^RINGLET_(RECORD_CORRUPT|UNAVAILABLE)$/,
      );
    }
  });

  test.serial(`${name}: a hidden first or last row is returned with N=3`, async (t) => {
    const intact = await write(quickFolder(t), 3, 'new');
    for (const keySuffix of [wanted[0]!, wanted.at(-1)!]) {
      for (const nodeId of 'abc') {
        const dataDir = copyOf(t, intact);
        new StoredRows(fileOf(dataDir, nodeId)).hide({ keySuffix });
        const cluster = await open(dataDir, 3);
        t.deepEqual(await read(cluster).catch(String), expected, `${keySuffix} on node ${nodeId}`);
        // If the read has not asked that node, its final flush may discover the damage instead.
        await cluster.close().catch((error) => t.is(error.code, 'RINGLET_STORE_FAILED'));
      }
    }
  });

  test.serial(`${name}: a lost page write on one node causes no stale read`, async (t) => {
    const older = await write(quickFolder(t), 3, 'old');
    const newer = await write(copyOf(t, older), 3, 'new');
    // All records fit in one page. Its older version has the same keys and valid checksums.
    const start = (rootOf('records') - 1) * PAGE_SIZE;
    for (const nodeId of 'abc') {
      const dataDir = copyOf(t, newer);
      const page = fs.readFileSync(fileOf(older, nodeId)).subarray(start, start + PAGE_SIZE);
      t.true(page.includes(`old ${wanted[0]}`));
      const file = fileOf(dataDir, nodeId);
      fs.writeFileSync(file, fs.readFileSync(file).fill(page, start, start + PAGE_SIZE));
      await using cluster = await open(dataDir, 3);
      // Reads use coordinators until all nodes and the sequencer have started.
      await bucketOf(cluster).get('absent', { r: 3 });
      await cluster.map('other').count();
      t.deepEqual(await read(cluster), expected, `node ${nodeId}`);
      t.false(
        cluster.events.recent.some(
          (event) => event.type === 'store' && event.status === 'salvaged',
        ),
      );
    }
  });
}
