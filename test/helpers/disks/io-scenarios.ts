/** A child process of `io-errors.test.ts`. Its arguments are a scenario's name and an empty directory. */
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { PartitionId } from '../../../lib/core/base/address.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { Cluster } from '../../../lib/index.ts';
import { HighWaterMarkFile } from '../../../workers/storage/store/high-water-mark.ts';
import { type NodeStore, openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { listOf } from '../runner/list-of.ts';
import {
  bytesOf,
  copyStoreFiles,
  keyOf,
  storeOptions,
  untilDurable,
} from '../store/store-fixture.ts';
import { type IoFault, IoFaults } from './io-faults.ts';

const [name, directory] = process.argv.slice(2) as [keyof typeof scenarios, string];
const io = IoFaults.inherited();
const partition = 0 as PartitionId;
const [original, file] = [path.join(directory, 'original'), path.join(directory, 'a.db')];
const options = {
  dataDir: path.join(directory, 'data'),
  partitions: 8,
  threads: 0,
  requestTimeoutMs: 60_000,
};
const keys = Array.from({ length: 60 }, (_, index) => `key ${index}`);
const value = 'v'.repeat(1000);

const open = (at: string, hasPeers = false) =>
  openNodeStore(storeOptions(at, { limits: defaultLimits, hasPeers }));
const countOf = (store: NodeStore) => store.entries(partition, null, 1000).length;
const breakBlock = (at: string, block: number) =>
  io.inject({ operation: 'read', file: at, start: block * 4096, end: (block + 1) * 4096 });

/** Leaves a store open that has half of the keys in its tables, and half in its log. */
async function fillOriginal(): Promise<void> {
  let store = open(original);
  for (const [index, key] of keys.entries()) {
    if (index === keys.length / 2) {
      store.close();
      store = open(original);
    }
    store.put(partition, keyOf(key), bytesOf(value));
    store.commit();
  }
  await untilDurable(store);
  process.on('exit', () => store.discard());
}

async function fillCluster(nodes: number | { id: string; folder: string }[]): Promise<void> {
  await using cluster = await Cluster.open({ ...options, nodes });
  await cluster.map('m').setMany(keys.map((key) => [key, value]));
}

async function until(isTrue: () => boolean): Promise<void> {
  while (!isTrue()) await setTimeout(10);
}

async function clearAfter(fault: IoFault, failureCount: number): Promise<void> {
  await until(() => fault.failureCount() >= failureCount);
  fault.clear();
}

async function assertComplete(cluster: Cluster): Promise<void> {
  await until(() => cluster.nodeIds.every((id) => cluster.node(id).isUp));
  assert.deepEqual(
    await cluster.map('m').getMany(keys),
    keys.map(() => value),
  );
  assert.doesNotMatch(fs.readdirSync(directory, { recursive: true }).join(), /corrupt/);
}

const scenarios = {
  async everyRead() {
    await fillOriginal();
    for (const times of [1, 3, 2 ** 53]) {
      for (let skip = 0, hasFailed = true; hasFailed; skip++) {
        copyStoreFiles(original, file);
        const fault = io.inject({ operation: 'read', pattern: `${file}*`, skip, times });
        let store: NodeStore | undefined;
        try {
          store = open(file);
          countOf(store);
          store.close();
        } catch (error) {
          if (!isRingletError(error, 'RINGLET_STORE_FAILED')) throw error;
          store?.discard();
        }
        fault.clear();
        hasFailed = fault.failureCount() > 0;
        store = open(file);
        assert.equal(countOf(store), keys.length, `${times} failures after ${skip} reads`);
        store.close();
        assert.doesNotMatch(fs.readdirSync(directory).join(), /corrupt|unreadable/);
        assert.equal(HighWaterMarkFile.read(`${file}.mark`).needsVerification, false);
      }
    }
  },

  async badBlocks() {
    await fillOriginal();
    copyStoreFiles(original, file);
    breakBlock(`${file}.mark`, 1);
    breakBlock(`${file}-wal`, 1);
    breakBlock(`${file}-log0`, 0);
    const store = open(file, true);
    assert.equal(store.openReport.status, 'rolled-back');
    assert.equal(countOf(store), keys.length - 4);
    assert(fs.existsSync(`${file}-log0.unreadable-1`));
    store.close();
  },

  async outage() {
    await fillCluster(3);
    for (const suffix of ['.json', '.mark', '.db']) {
      const fault = io.inject({ operation: 'read', pattern: `${options.dataDir}/*${suffix}` });
      const cleared = clearAfter(fault, 4);
      await using cluster = await Cluster.open(options);
      await cleared;
      await assertComplete(cluster);
    }
    await using cluster = await Cluster.open(options);
    const fault = io.inject({ operation: 'read', pattern: `${options.dataDir}/*.db*` });
    const read = cluster
      .map('m')
      .getMany(keys)
      .catch(() => {});
    await clearAfter(fault, 50);
    await read;
    await assertComplete(cluster);
  },

  async singleError() {
    await fillCluster(1);
    await using cluster = await Cluster.open(options);
    const fault = io.inject({ operation: 'read', pattern: `${options.dataDir}/*.db`, times: 1 });
    await assertComplete(cluster);
    assert.equal(fault.failureCount(), 1);
  },

  async clusterFile() {
    await fillCluster(3);
    const clusterFile = path.join(options.dataDir, 'cluster.json');
    breakBlock(clusterFile, 0);
    await using cluster = await Cluster.open(options);
    await assertComplete(cluster);
    fs.readFileSync(clusterFile);
  },

  async clusterFileOfNode() {
    await fillCluster(['a', 'b', 'c'].map((id) => ({ id, folder: path.join(directory, id) })));
    breakBlock(path.join(directory, 'b', 'cluster.json'), 0);
    await using cluster = await Cluster.open(options);
    assert(cluster.node('b').isUp);
    await assertComplete(cluster);
  },

  async fullDisk() {
    await fillCluster(3);
    const fault = io.inject({ operation: 'grow', pattern: `${options.dataDir}/*` });
    await using cluster = await Cluster.open(options);
    await assertComplete(cluster);
    assert.equal((await listOf(cluster.export())).length, keys.length);
    const write = () => cluster.map('m').set('new', 1);
    await assert.rejects(write, { code: 'RINGLET_DISK_FULL' });
    fault.clear();
    while (
      await write().then(
        () => false,
        () => true,
      )
    )
      await setTimeout(10);
    assert.equal(await cluster.map('m').count(), keys.length + 1);
  },
};

await scenarios[name]();
