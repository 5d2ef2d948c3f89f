/** Builds the data directories that the rounds copy, so that no round has to load its own items. */
import fs from 'node:fs';
import path from 'node:path';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { Cluster, ClusterOptions } from '../../../lib/index.ts';
import { copyLiveDirectory } from '../../helpers/store/live-copy.ts';
import { ABSENT, ids, openCluster, writeItem } from './items.ts';

export interface Template {
  readonly directory: string;
  readonly nodeCount: number;
  /** Whether the latest writes are only in the logs. */
  readonly hasCrashed: boolean;

  /** Whether one node was stopped before the latest writes. That node has no SQLite WAL. */
  readonly isLagging: boolean;
  /** The versions of each item, oldest first. */
  readonly histories: readonly (readonly number[])[];
}

const BATCH_COUNT = 10;

export async function buildTemplates(parent: string, nodeCount: number): Promise<Template[]> {
  const dataDir = path.join(parent, `source-${nodeCount}`);
  const random = new Prng(1);
  const histories = ids.map(() => [ABSENT]);
  const templates: Template[] = [];
  const releasedLock = `${dataDir}.lock`;

  async function session(
    work: (cluster: Cluster) => Promise<unknown>,
    limits: ClusterOptions['limits'] = {},
  ): Promise<void> {
    await using cluster = await openCluster({
      dataDir,
      nodes: nodeCount,
      seed: 1,
      partitions: 8,
      requestTimeoutMs: 60_000,
      limits,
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
    });
  }

  await session(async (cluster) => {
    await change(cluster, ids.length - 30);
    await cluster.map('scratch').set('pages', 'x'.repeat(400_000));
    await cluster.repair();
  });
  fs.copyFileSync(path.join(dataDir, 'ringlet.lock'), releasedLock);
  // Deleting a flushed value puts its pages on the free list.
  await session((cluster) => cluster.map('scratch').delete('pages'));
  for (const isLagging of nodeCount === 1 ? [false] : [false, true]) {
    await session(
      async (cluster) => {
        if (isLagging) await cluster.node('c').kill();
        await change(cluster, 90);
        await save(isLagging, true);
      },
      // One flush occurs, so that SQLite's WAL and both log files are in use.
      { bufferCountMax: 160 },
    );
    await save(isLagging, false);
  }
  return templates;
}

/** Leaves SQLite's WALs as a process does that exits during a checkpoint. */
export function keepOnlyPinnedWals(dataDir: string): void {
  for (const name of fs.readdirSync(dataDir).filter((one) => one.endsWith('-wal'))) {
    fs.renameSync(path.join(dataDir, name), path.join(dataDir, `${name}-pinned`));
  }
}
