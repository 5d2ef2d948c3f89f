/** The store in memory fulfils the store contract. */
import test from 'ava';
import { createMemoryImage, openMemoryStore } from '../../lib/core/store/memory-store.ts';
import { readContract } from './read-contract.ts';
import { storeContract } from './store-contract.ts';

storeContract(test, {
  name: 'in-memory store',
  isDurable: true,
  isOnDisk: false,
  createWorld: () => {
    const image = createMemoryImage();
    let incarnation = 0;
    return {
      open: () => openMemoryStore({ incarnation: ++incarnation, image }),
      faults: null,
    };
  },
});

readContract(test, 'in-memory store', () => openMemoryStore({ incarnation: 1 }));
