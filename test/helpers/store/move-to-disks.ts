/**
 * `npx node test/helpers/store/move-to-disks.ts DIRECTORY`: extends each data directory in
 * DIRECTORY to a second disk while writing to it, and then removes the first disk. Exits with
 * status 1 if any data is missing afterwards.
 */
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { Cluster } from '../../../lib/index.ts';
import { eventsOf } from './several-folders.ts';

const OWN_MAP = 'written while moving';
const patient = { requestTimeoutMs: 60_000 };

/** Exports all keys that have several replicas and do not expire. */
async function linesOf(cluster: Cluster, single: ReadonlySet<string>): Promise<string[]> {
  const lines: string[] = [];
  for await (const line of cluster.export()) lines.push(line);
  const isKept = (line: string) => {
    const { bucket, map } = JSON.parse(line);
    return map !== OWN_MAP && !single.has(bucket) && !line.includes('"expiresMs"');
  };
  return lines.filter(isKept).sort();
}

/** Returns the buckets that were written with N=1, whose keys have no replica on a second disk. */
async function singleBuckets(cluster: Cluster): Promise<Set<string>> {
  const single = new Set<string>();
  for (const name of await cluster.buckets()) {
    const bucket = cluster.bucket(name);
    for await (const key of bucket.keys({ r: cluster.config.replication.n, limit: 1 })) {
      const copies = (await cluster.replicas(bucket, key)).filter(
        ({ state }) => state === 'stored',
      );
      if (copies.length === 1) single.add(name);
    }
  }
  return single;
}

async function move(dataDir: string): Promise<string> {
  const folder = `${dataDir}-second`;
  let cluster = await Cluster.open({ dataDir, ...patient });
  await cluster.transition()?.done;
  await cluster.repair();
  const isCopied = cluster.config.replication.n > 1;
  const single = await singleBuckets(cluster);
  const all = await linesOf(cluster, new Set());
  const events = eventsOf(cluster);
  // Both directories are on one device, so only the rack makes this one count as a second disk.
  const place = { folder, rack: 'second' };
  const change = await cluster.plan().join('x', place).join('y', place).commit();
  let [count, isDone] = [0, false];
  const done = change.done.then(() => {
    isDone = true;
  });
  while (!isDone) await cluster.map(OWN_MAP).set(`k${count}`, count++);
  await done;
  assert.deepEqual(await linesOf(cluster, new Set()), all);
  const copied = await linesOf(cluster, single);
  if (isCopied) await events.next((event) => event.type === 'disks' && event.status === 'two');
  await cluster.close();
  if (isCopied) fs.rmSync(dataDir, { recursive: true });
  cluster = await Cluster.open({ dataDir: folder, ...patient });
  assert.deepEqual(await linesOf(cluster, single), copied);
  assert.equal(await cluster.map(OWN_MAP).count(), count);
  await cluster.close();
  return `migrated ${all.length} keys (${copied.length} replicated) during ${count} concurrent writes`;
}

const [parent = '.'] = process.argv.slice(2);
for (const name of fs.readdirSync(parent)) {
  const dataDir = path.join(parent, name);
  if (fs.existsSync(path.join(dataDir, 'cluster.json')))
    console.log(`${name}: ${await move(dataDir)}`);
}
