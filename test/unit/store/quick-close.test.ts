/** Tests stores that close without a flush, on real and simulated disks. */
import path from 'node:path';
import test from 'ava';
import { openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { createDisk, fill, keysFound, openDisk } from '../../helpers/store/disk-fixture.ts';
import {
  cutLogs,
  damageText,
  storeOptions,
  temporaryFolder,
} from '../../helpers/store/store-fixture.ts';
import { SyncedFiles, writeImage } from '../../helpers/store/synced-files.ts';

for (const durability of ['full', 'normal'] as const) {
  test(`a quick close with durability '${durability}' survives a power loss at each stage of a flush`, (t) => {
    for (const count of [3, 8, 11, 17]) {
      const [directory, copy] = [temporaryFolder(t), temporaryFolder(t)];
      const files = new SyncedFiles(t, directory);
      const store = openNodeStore(storeOptions(path.join(directory, 'a.db'), { durability }));
      store.isPatient = true;
      fill(store, count);
      store.close(false);
      t.is(store.durableNumber, count);
      writeImage(files.image(), copy);
      const reopened = openNodeStore(
        storeOptions(path.join(copy, 'a.db'), { durability, bootId: 'boot-2' }),
      );
      t.is(reopened.openReport.status, 'opened');
      t.is(reopened.incarnation, store.incarnation);
      t.true(reopened.unflushedCount! > 0);
      t.is(keysFound(reopened).length, count);
      reopened.discard();
    }
  });

  test(`a quick close with durability '${durability}' fsyncs a simulated disk`, (t) => {
    const disk = createDisk(durability);
    const store = openDisk(disk, { startSync: () => {} });
    fill(store, 3);
    store.close(false);
    t.is(disk.durableCount, 3);
    t.is(openDisk(disk, { bootId: 'boot-2' }).openReport.status, 'opened');
  });

  test(`a truncated or corrupt log is a rollback after a quick close with durability '${durability}'`, (t) => {
    for (const fault of ['truncate', 'corrupt']) {
      const file = path.join(temporaryFolder(t), 'a.db');
      const options = storeOptions(file, { durability, hasPeers: false });
      const store = openNodeStore(options);
      fill(store, 3);
      store.close(false);
      if (fault === 'truncate') cutLogs(file, 2);
      else damageText(file, 'value 1');
      t.throws(() => openNodeStore({ ...options, bootId: 'boot-2' }), {
        code: 'RINGLET_STORE_ROLLED_BACK',
      });
    }
  });
}
