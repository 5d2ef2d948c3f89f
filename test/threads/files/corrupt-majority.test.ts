/** Tests, on real files, what a cluster does when two of a record's three replicas are corrupt. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Cluster } from '../../../lib/index.ts';

const MARKER = 'the latest value';

/** Stores an item, flips a bit of its value on the nodes `a` and `b`, and reopens the cluster. */
async function openCorrupt(
  t: ExecutionContext,
  value: string,
  isThirdOutdated: boolean,
): Promise<Cluster> {
  const dataDir = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-'));
  t.teardown(() => fs.rmSync(dataDir, { recursive: true, force: true }));
  const options = { dataDir, nodes: 3, partitions: 8, requestTimeoutMs: 60_000 };
  {
    await using cluster = await Cluster.open(options);
    await cluster.map('m').set('k', isThirdOutdated ? 'old' : value);
    await cluster.repair();
    if (isThirdOutdated) {
      await cluster.node('c').kill();
      await cluster.map('m').set('k', value);
    }
  }
  const names = fs.readdirSync(dataDir, { recursive: true, encoding: 'utf8' });
  for (const store of ['a.db', 'b.db']) {
    const file = path.join(dataDir, names.find((name) => path.basename(name) === store)!);
    const bytes = fs.readFileSync(file);
    t.true(bytes.includes(MARKER));
    for (let at = bytes.indexOf(MARKER); at >= 0; at = bytes.indexOf(MARKER)) bytes[at]! ^= 1;
    fs.writeFileSync(file, bytes);
  }
  return Cluster.open(options);
}

for (const size of [20, 1000]) {
  const value = MARKER.padEnd(size);

  test.serial(`a current replica of ${size} bytes is served and repairs the others`, async (t) => {
    await using cluster = await openCorrupt(t, value, false);
    t.is(await cluster.map('m').get('k'), value);
    t.true((await cluster.repair()).isComplete);
  });

  test.serial(`an outdated replica does not replace a lost value of ${size} bytes`, async (t) => {
    await using cluster = await openCorrupt(t, value, true);
    const map = cluster.map('m');
    t.like(await cluster.repair(), { isComplete: false, damagedItems: [{ map: 'm', key: 'k' }] });
    t.like(await cluster.verify(), { damagedCount: 2 });
    await t.throwsAsync(map.get('k'), { code: 'RINGLET_RECORD_CORRUPT' });
    await map.set('k', 'again');
    t.is(await map.get('k'), 'again');
    t.true((await cluster.repair()).isComplete);
  });
}
