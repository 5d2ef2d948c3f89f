/**
 * A microbenchmark of a node's store. It measures puts with their write-ahead log commit at several
 * batch sizes, and gets from the write buffer and from the SQLite table.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { Prng } from '../../lib/core/base/prng.ts';
import type { Durability } from '../../lib/core/config/durability.ts';
import { defaultLimits } from '../../lib/core/config/limits.ts';
import { type NodeStore, openNodeStore } from '../../workers/storage/store/open-store.ts';
import { measure } from './harness.ts';

const KEY_COUNT = 20_000;
const RECORD = new Uint8Array(150).map((_, index) => index * 7);

const random = new Prng(1);
const keys = Array.from({ length: KEY_COUNT }, () => {
  const bytes = Array.from({ length: 20 }, () => random.int(256));
  return String.fromCharCode(...bytes) as RecordKey;
});
const partitionOf = (index: number) => (index % 256) as PartitionId;

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-store-bench-'));
let cursor = 0;

function open(name: string, durability: Durability): NodeStore {
  return openNodeStore({
    path: path.join(folder, `${name}.db`),
    clusterId: 'bench',
    nodeId: 'a',
    durability,
    limits: defaultLimits,
    createIncarnation: () => 1,
    bootId: 'bench',
  });
}

/** Puts `count` records and commits them together, as one turn of a node does. */
function turn(store: NodeStore, count: number): void {
  for (let done = 0; done < count; done++) {
    const index = cursor++ % KEY_COUNT;
    store.put(partitionOf(index), keys[index]!, RECORD);
  }
  store.commit();
  store.maintain(defaultLimits.maintainCountMax);
}

function getMany(store: NodeStore, count: number): number {
  let found = 0;
  for (let done = 0; done < count; done++) {
    const index = (cursor++ * 7919) % KEY_COUNT;
    if (store.get(partitionOf(index), keys[index]!) !== null) found++;
  }
  return found;
}

try {
  const [full, normal] = [open('full', 'full'), open('normal', 'normal')];
  for (const count of [1, 16, 64, 256]) {
    await measure(
      `Committing 150-byte puts in batches of ${count}, per put`,
      {
        'durability full': () => turn(full, count),
        'durability normal': () => turn(normal, count),
      },
      count,
    );
  }
  for (let done = 0; done < KEY_COUNT; done += 256) turn(normal, 256);
  await measure('Store reads, per get', { 'from the buffer': () => getMany(normal, 100) }, 100);
  full.close();
  normal.close();
  const reopened = open('normal', 'normal');
  await measure('Store reads, per get', { 'from the table': () => getMany(reopened, 100) }, 100);
  reopened.close();
} finally {
  fs.rmSync(folder, { recursive: true });
}
