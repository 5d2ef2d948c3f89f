/**
 * The SQLite store fulfils the store contract with every durability, and with limits so small that
 * each is reached at once.
 */
import path from 'node:path';
import test from 'ava';
import Database from 'better-sqlite3';
import type { Durability } from '../../lib/core/config/durability.ts';
import { defaultLimits } from '../../lib/core/config/limits.ts';
import { openNodeStore } from '../../workers/storage/store/open-store.ts';
import { createFile } from '../helpers/store/filled-store.ts';
import { smallLimits } from '../helpers/store/small-limits.ts';
import { storeOptions, temporaryFolder } from '../helpers/store/store-fixture.ts';
import { StoredRows } from '../helpers/store/table-layout.ts';
import { readContract } from './read-contract.ts';
import { type DiskFaults, storeContract } from './store-contract.ts';

const settings = [
  ['full', smallLimits, 'buffered'],
  ['normal', smallLimits, 'buffered'],
  ['normal', { ...smallLimits, bufferCountMax: 1 }, 'buffered'],
  ['normal', defaultLimits, 'buffered'],
  ['full', smallLimits, 'direct'],
  ['memory', smallLimits, 'buffered'],
] as const satisfies [Durability, unknown, 'buffered' | 'direct'][];

const names = { buffered: 'buffer', direct: 'direct writes, buffer' };

for (const [durability, limits, writes] of settings) {
  const writesDirectly = writes === 'direct';
  storeContract(test, {
    name: `SQLite store (durability ${durability}, ${names[writes]} of ${limits.bufferCountMax})`,
    isDurable: durability !== 'memory',
    isOnDisk: durability !== 'memory',
    createWorld: (t) => {
      const file = path.join(temporaryFolder(t), 'a.db');
      let isFull = false;
      const diskPagesMax = () => (isFull ? 1 : 100_000);
      const open = () => {
        const change = { durability, limits, diskPagesMax, writesDirectly };
        const store = openNodeStore(storeOptions(file, change));
        t.true(['created', 'opened', 'recovered'].includes(store.openReport.status));
        return store;
      };
      const faults: DiskFaults = {
        rotRecord: (space) => new StoredRows(file).corrupt({ space }, 'truncated'),
        setFull: (value) => {
          isFull = value;
          if (isFull) new Database(file).exec('VACUUM').close(); // Or its free pages would do.
        },
      };
      return { open, faults: durability === 'memory' ? null : faults };
    },
  });
}

readContract(test, 'SQLite store', (t) => {
  const limits = { bufferCountMax: 200, bufferBytesMax: 2 ** 24 };
  return createFile(t, { durability: 'normal', limits }).open();
});
