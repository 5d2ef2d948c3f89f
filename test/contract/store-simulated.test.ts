/**
 * The simulated store fulfils the store contract with every durability, and with syncs that end
 * late or never.
 */
import test from 'ava';
import { Prng } from '../../lib/core/base/prng.ts';
import type { SimulatedDisk } from '../../lib/simulator/shared/disk/disk.ts';
import { createDisk, openDisk, Syncs } from '../helpers/store/disk-fixture.ts';
import { readContract } from './read-contract.ts';
import { type DiskFaults, storeContract } from './store-contract.ts';

for (const durability of ['full', 'normal', 'memory'] as const) {
  storeContract(test, {
    name: `simulated store (durability ${durability})`,
    isDurable: durability !== 'memory',
    isOnDisk: durability !== 'memory',
    createWorld: (t) => {
      const disk = createDisk(durability);
      return {
        open: () => {
          const store = openDisk(disk);
          t.true(['created', 'opened', 'recovered'].includes(store.openReport.status));
          return store;
        },
        faults: durability === 'memory' ? null : faultsOf(disk),
      };
    },
  });
}

storeContract(test, {
  name: 'simulated store (durability full, delayed fsyncs)',
  isDurable: true,
  isOnDisk: true,
  createWorld: (t) => {
    const disk = createDisk();
    const syncs = new Syncs();
    return {
      open: () => {
        const store = openDisk(disk, { startSync: syncs.start });
        syncs.endAll();
        t.true(['created', 'opened', 'recovered'].includes(store.openReport.status));
        return store;
      },
      faults: faultsOf(disk),
    };
  },
});

readContract(test, 'simulated store', () => openDisk(createDisk()));

function faultsOf(disk: SimulatedDisk): DiskFaults {
  return {
    rotRecord: (space) => {
      disk.rotRecord(new Prng(1), space);
    },
    setFull: (isFull) => {
      disk.isFull = isFull;
    },
  };
}
