/** Copying the files of a store that is in use. */
import fs from 'node:fs';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { copyStore } from '../../../workers/storage/store/store-copy.ts';
import { SLOT_PREFIX } from '../../../workers/storage/wal/replication-slots.ts';
import {
  bytesOf,
  keyOf,
  partitionId,
  storeOptions,
  temporaryFolder,
} from '../../helpers/store/store-fixture.ts';

test('a store that checkpoints continuously is copied consistently', async (t) => {
  const folder = temporaryFolder(t);
  const filesOf = (name: string) => ({
    storePath: path.join(folder, `${name}.db`),
    markPath: path.join(folder, `${name}.mark`),
  });
  const open = (name: string) => {
    const { storePath, markPath } = filesOf(name);
    const limits = { bufferCountMax: 2, bufferBytesMax: 2 ** 16 };
    const store = openNodeStore(storeOptions(storePath, { markPath, limits }));
    t.teardown(() => store.discard());
    return store;
  };
  const store = open('a');
  const copying = copyStore(filesOf('a'), filesOf('copy'));
  while ((await Promise.race([copying, setImmediate(null)])) === null) {
    store.put(partitionId(0), keyOf(`${store.commitNumber}`), bytesOf('value'));
    store.commit();
  }
  t.true((await copying).isConsistent);
  t.false(fs.readdirSync(folder).some((name) => name.startsWith(SLOT_PREFIX)));
  const copy = open('copy');
  t.is(copy.openReport.status, 'recovered');
  t.is(copy.entries(partitionId(0), null, store.commitNumber).length, copy.commitNumber);
});
