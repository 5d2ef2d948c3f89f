/** Tests data directories that consist only of `cluster.json` and copies of the SQLite files. */
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { neverIdle } from '../../helpers/store/never-idle.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

/** Copies the matching files of a cluster that is open for the given number of times. */
async function copyOpenCluster(
  t: ExecutionContext,
  nodes: number,
  openCount: number,
  names: RegExp,
) {
  const [dataDir, copy] = [temporaryFolder(t), temporaryFolder(t)];
  for (let count = 1; count <= openCount; count++) {
    await using cluster = await Cluster.open({
      ...neverIdle,
      dataDir,
      nodes,
      threads: 0,
      partitions: 8,
    });
    await cluster.map('m').set(`key ${count}`, count);
    for (const name of fs.readdirSync(dataDir).filter((one) => names.test(one)))
      fs.copyFileSync(path.join(dataDir, name), path.join(copy, name));
  }
  return { dataDir: copy, threads: 0 };
}

for (const nodes of [1, 3]) {
  test.serial(`${nodes} unclosed stores do not open without their logs`, async (t) => {
    for (const openCount of [1, 2]) {
      const options = await copyOpenCluster(t, nodes, openCount, /\.(json|db|db-wal)$/);
      const expected = { code: 'RINGLET_STORE_ROLLED_BACK', message: /logs .* are missing/ };
      await t.throwsAsync(Cluster.open(options), expected);
      await t.throwsAsync(Cluster.open(options), expected);
    }
  });

  test.serial(`${nodes} SQLite files of an open cluster do not open on their own`, async (t) => {
    const options = await copyOpenCluster(t, nodes, 2, /\.(json|db)$/);
    await t.throwsAsync(Cluster.open(options), { code: 'RINGLET_STORE_ROLLED_BACK' });
  });

  test.serial(`${nodes} corrupt stores do not open without their marks`, async (t) => {
    const options = await copyOpenCluster(t, nodes, 2, /\.(json|db|db-wal|db-log.)$/);
    for (const name of fs.readdirSync(options.dataDir)) {
      const file = path.join(options.dataDir, name);
      if (name.endsWith('.db')) fs.writeFileSync(file, Buffer.alloc(16), { flag: 'r+' });
      if (name.includes('.db-log')) fs.truncateSync(file);
    }
    const opening = Cluster.open(options).then((cluster) => cluster.close());
    await t.throwsAsync(opening, { code: 'RINGLET_STORE_ROLLED_BACK' });
  });

  test.serial(`${nodes} closed stores without their marks open with a warning`, async (t) => {
    const options = { dataDir: temporaryFolder(t), nodes, threads: 0, partitions: 8 };
    {
      await using cluster = await Cluster.open(options);
      await cluster.map('m').set('key', 1);
    }
    fs.rmSync(path.join(options.dataDir, 'marks'), { recursive: true });
    const warned = once(process, 'warning');
    await using cluster = await Cluster.open(options);
    t.like(await warned, [{ code: 'RINGLET_DATA_UNVERIFIED' }]);
    t.is(await cluster.map('m').get('key'), 1);
  });
}
