/** Builds the data directories that the rounds copy, so that no round has to load its own items. */
import fs from 'node:fs';
import path from 'node:path';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { Cluster, ClusterOptions } from '../../../lib/index.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { copyLiveDirectory } from '../../helpers/store/live-copy.ts';
import { ABSENT, ids, openCluster, storedId, writeItem } from './items.ts';
import { nodeIdsOf, StoreLayout } from './store-layout.ts';

export interface Template {
  readonly directory: string;
  readonly nodeCount: number;
  /** Whether the latest writes are only in the logs. */
  readonly hasCrashed: boolean;
  /** Whether one node was stopped before the latest writes. That node has no SQLite WAL. */
  readonly isLagging: boolean;
  /** The versions of each item, oldest first. */
  readonly histories: readonly (readonly number[])[];
  /** The replica nodes of each partition. */
  readonly replicaNodes: readonly (readonly string[])[];
  /** Earlier copies of the directory, which have items whose tombstones have since been collected. */
  readonly olderDirectories: readonly string[];
}

export const LAGGING_NODE = 'c';

const BATCH_COUNT = 10;
const PARTITION_COUNT = 8;
const COLLECTED_COUNT = 12;
/** This exceeds the age at which tombstones are collected. */
const SKEW_MS = 300_000;

export async function buildTemplates(parent: string, nodeCount: number): Promise<Template[]> {
  const dataDir = path.join(parent, `source-${nodeCount}`);
  const random = new Prng(1);
  const histories = ids.map(() => [ABSENT]);
  const templates: Template[] = [];
  const releasedLock = `${dataDir}.lock`;
  const olderDirectories = [`${dataDir}-older-open`, `${dataDir}-older-closed`] as const;

  async function session(
    work: (cluster: Cluster) => Promise<unknown>,
    options: ClusterOptions = {},
  ): Promise<void> {
    await using cluster = await openCluster({
      dataDir,
      nodes: nodeCount,
      seed: 1,
      partitions: PARTITION_COUNT,
      requestTimeoutMs: 60_000,
      ...options,
    });
    await work(cluster);
  }

  async function change(cluster: Cluster, count: number): Promise<void> {
    for (const left = random.shuffle(ids).slice(0, count); left.length > 0; ) {
      const writes = left.splice(0, BATCH_COUNT).map((id) => {
        const history = histories[id]!;
        history.push(history.at(-1) !== ABSENT && random.chance(0.3) ? ABSENT : history.length);
        return writeItem(cluster, id, history.at(-1)!);
      });
      await Promise.all(writes);
    }
  }

  /** Leaves no trace of some items, so that nothing supersedes their records in an older file. */
  async function deleteAndCollect(cluster: Cluster): Promise<void> {
    const { keyCount } = await cluster.verify();
    const stored = ids.filter((id) => histories[id]!.at(-1) !== ABSENT);
    for (const id of random.shuffle(stored).slice(0, COLLECTED_COUNT)) {
      histories[id]!.push(ABSENT);
      await writeItem(cluster, id, ABSENT);
    }
    for (const id of cluster.nodeIds) await cluster.node(id).skewClock(SKEW_MS);
    // Each item has a record and an index entry.
    await askUntil(async () => (await cluster.verify()).keyCount <= keyCount - 2 * COLLECTED_COUNT);
  }

  async function save(isLagging: boolean, hasCrashed: boolean): Promise<void> {
    const name = `${isLagging ? 'lagging' : 'current'}-${hasCrashed ? 'crashed' : 'closed'}`;
    const directory = path.join(parent, `${name}-${nodeCount}`);
    await copyLiveDirectory(dataDir, directory);
    fs.copyFileSync(releasedLock, path.join(directory, 'ringlet.lock'));
    templates.push({
      directory,
      nodeCount,
      hasCrashed,
      isLagging,
      histories: structuredClone(histories),
      replicaNodes,
      olderDirectories,
    });
  }

  await session(
    async (cluster) => {
      await change(cluster, ids.length - 30);
      await cluster.map('scratch').set('pages', 'x'.repeat(400_000));
      await cluster.repair();
      await copyLiveDirectory(dataDir, olderDirectories[0]);
    },
    { limits: { bufferCountMax: 160 } },
  );
  const replicaNodes = findReplicaNodes(dataDir, nodeCount);
  fs.copyFileSync(path.join(dataDir, 'ringlet.lock'), releasedLock);
  // Deleting a flushed value puts its pages on the free list.
  await session((cluster) => cluster.map('scratch').delete('pages'));
  await copyLiveDirectory(dataDir, olderDirectories[1]);
  await session(deleteAndCollect, { background: { collectMs: 100 } });
  // This file differs so little from the older one that SQLite finds no fault in a mix of both.
  await save(false, false);
  for (const isLagging of nodeCount === 1 ? [false] : [false, true]) {
    await session(
      async (cluster) => {
        if (isLagging) await cluster.node(LAGGING_NODE).kill();
        await change(cluster, 90);
        await save(isLagging, true);
      },
      // One flush occurs, so that SQLite's WAL and both log files are in use.
      { limits: { bufferCountMax: nodeCount === 5 ? 100 : 160 } },
    );
    if (isLagging) await save(isLagging, false);
  }
  return templates;
}

/** Every partition has items, so its replica nodes are those that store one of them. */
function findReplicaNodes(dataDir: string, nodeCount: number): string[][] {
  const layouts = nodeIdsOf(nodeCount).map((node) => new StoreLayout(dataDir, node));
  return Array.from({ length: PARTITION_COUNT }, (_, partition) =>
    layouts
      .filter(({ replicas }) =>
        [...replicas.values()].some(
          (one) => one.partition === partition && storedId(one.key) !== null,
        ),
      )
      .map(({ node }) => node),
  );
}

/** Leaves SQLite's WALs as a process does that exits during a checkpoint. */
export function keepOnlyPinnedWals(dataDir: string): void {
  for (const name of fs.readdirSync(dataDir).filter((one) => one.endsWith('-wal'))) {
    fs.renameSync(path.join(dataDir, name), path.join(dataDir, `${name}-pinned`));
  }
}
