/** Fills a cluster with recognizable values, and damages its files in the places that hold them. */
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-format.ts';
import { neverIdle } from './never-idle.ts';

/** The stores are large enough to be verified on a worker thread. */
export const ITEMS: Readonly<Record<string, string>> = Object.fromEntries(
  Array.from({ length: 600 }, (_, n) => [`tea${n}`, `value ${n}:`.padEnd(1000, '-')]),
);

export const damageOptions: ClusterOptions = {
  ...neverIdle,
  partitions: 8,
  threads: 0,
  requestTimeoutMs: 60_000,
  controlTimeoutMs: 60_000,
};

export async function fillDirectory(dataDir: string, nodes: number): Promise<void> {
  await using cluster = await Cluster.open({ ...damageOptions, dataDir, nodes });
  await cluster.map('teas').setMany(Object.entries(ITEMS));
  await cluster.repair();
}

/** Zeroes the page that holds a value, or one byte of that value. */
export function damageValue(dataDir: string, nodeId: string, extent: 'page' | 'byte'): void {
  const file = path.join(dataDir, `${nodeId}.db`);
  const bytes = fs.readFileSync(file);
  const at = bytes.lastIndexOf('value 300:');
  assert(at > 0, 'the value has been flushed');
  const [start, size] = extent === 'page' ? [at - (at % PAGE_SIZE), PAGE_SIZE] : [at, 1];
  fs.writeFileSync(file, bytes.fill(0, start, start + size), { flag: 'r+' });
}
