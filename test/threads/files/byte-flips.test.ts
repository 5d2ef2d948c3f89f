/**
 * Corrupts random bytes of real files. No wrong value may be returned, and the corruption must be repaired.
 * `npm run verify -- flips` runs more rounds.
 */
import fs from 'node:fs';
import test, { type ExecutionContext } from 'ava';
import { coversKey, readGaps } from '../../../lib/core/store/gaps.ts';
import { openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-file.ts';
import { runFlips } from '../../helpers/flips/byte-flips.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { bytesOf, keyOf, partitionId, storeOptions } from '../../helpers/store/store-fixture.ts';

test('corrupt bytes and truncated or missing files never yield wrong values, and detected corruption is repaired', async (t) => {
  t.timeout(230_000);
  t.log(`RINGLET_SEED=${seed}`);
  const { flips, losses } = await runFlips(quickFolder(t), {
    seed,
    storeCount: 60,
    clusterCount: 4,
    storeLossCount: 16,
    clusterLossCount: 2,
  });
  for (const { detected, harmless, wrong, repaired } of [flips, losses]) {
    t.log(
      `${detected} detected, ${harmless} harmless, ${wrong.length} wrong, ${repaired} repaired`,
    );
    t.deepEqual(wrong, []);
    t.is(repaired, detected);
    t.true(detected > 0);
  }
});

/** The file of a closed store with some records in its table. */
function createFile(t: ExecutionContext): string {
  const file = `${quickFolder(t)}/a.db`;
  const store = openNodeStore(storeOptions(file));
  for (let index = 10; index < 50; index++) {
    store.put(partitionId(1), keyOf(`key ${index}`), bytesOf(`value ${index}`));
  }
  store.close();
  return file;
}

test('a store file that is truncated within a page never loses a record silently', (t) => {
  const statuses = new Set<string>();
  const pageCount = fs.statSync(createFile(t)).size / PAGE_SIZE;
  for (let page = 1; page < pageCount; page++) {
    const file = createFile(t);
    fs.truncateSync(file, page * PAGE_SIZE + 100);
    const store = openNodeStore(storeOptions(file));
    const isThere = store.get(partitionId(1), keyOf('key 49')) !== null;
    const isInGap = readGaps(store.notes).some(
      (gap) => gap.partition === 1 && coversKey(gap, keyOf('key 49')),
    );
    t.true(isThere || isInGap || store.openReport.status === 'quarantined');
    statuses.add(store.openReport.status);
    store.close();
  }
  t.true(statuses.has('salvaged'));
});

test('a store is repaired after corruption that only shows when its write-ahead log is replayed', async (t) => {
  // With this seed, the second file is truncated at an offset that none of SQLite's checks reads.
  const counts = { storeCount: 0, clusterCount: 0, storeLossCount: 2, clusterLossCount: 0 };
  const { losses } = await runFlips(quickFolder(t), { seed: 24, ...counts });
  t.deepEqual(losses.wrong, []);
  t.is(losses.repaired, 2);
});
