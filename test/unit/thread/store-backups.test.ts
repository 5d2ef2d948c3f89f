/** Tests how a thread schedules the backups of its stores. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { copyCountMax, StoreBackups } from '../../../workers/backup/stores/store-backups.ts';
import { openNodeStore } from '../../../workers/store/open-store.ts';
import { storeOptions, temporaryFolder } from '../../helpers/store/store-fixture.ts';

test('with a small memory budget, a thread copies one store at a time', async (t) => {
  const folder = temporaryFolder(t);
  const copyOf = (index: number) => path.join(folder, `copy${index}.db`);
  const overlaps: boolean[] = [];
  const stores = [0, 1, 2].map((index) => {
    const store = openNodeStore(storeOptions(path.join(folder, `${index}.db`)));
    t.teardown(() => store.close());
    const backUp = store.backUp.bind(store);
    store.backUp = (...parameters) => {
      const backup = backUp(...parameters)!;
      void backup.work.then(() => overlaps.push(fs.existsSync(copyOf(index + 1))));
      return backup;
    };
    const target = { storePath: copyOf(index), markPath: `${copyOf(index)}.mark` };
    return [index as ActorAddress, store, target] as const;
  });
  const backups = new StoreBackups();
  backups.begin(stores, copyCountMax(128 * 2 ** 20, 1));
  while (!(await backups.wait()).isDone);
  t.deepEqual(overlaps, [false, false, false]);
  t.true(await backups.end());
});
