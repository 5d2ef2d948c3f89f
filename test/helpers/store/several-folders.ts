/** Helpers for clusters whose nodes are in several directories, each of which represents a disk. */
import fs from 'node:fs';
import path from 'node:path';
import { Cluster, type ClusterEvent, type ClusterOptions } from '../../../lib/index.ts';
import { askUntil, Seen } from '../runner/ask-until.ts';
import { temporaryFolder } from './store-fixture.ts';

interface Teardown {
  teardown(work: () => unknown): void;
}

export interface SeveralFolders {
  readonly folders: readonly string[];
  readonly options: ClusterOptions;
}

const ITEM_COUNT = 40;

/**
 * Background settings for a busy machine, where nodes would otherwise consider each other down and
 * postpone anti-entropy.
 */
export const patient = { downMs: 60_000, latencyMsMax: 2000 };

/** Options for tests that are not about timeouts or failure detection, and may run on a busy machine. */
export const unhurried = { requestTimeoutMs: 30_000, background: patient } satisfies ClusterOptions;

/**
 * Returns the paths and cluster options for a layout, without creating the directories.
 * @param layout The single-letter node IDs of each directory, such as `['ac', 'b']`.
 * @param hasRacks True to declare each directory as a separate disk, although all are on one
 * device.
 */
export function planFolders(
  t: Teardown,
  layout: readonly string[],
  hasRacks = true,
): SeveralFolders {
  const root = fs.realpathSync(temporaryFolder(t));
  const folders = layout.map((_, at) => path.join(root, `disk${at + 1}`, 'shop'));
  const nodes = layout.flatMap((ids, at) =>
    [...ids].map((id) => ({ id, folder: folders[at]!, ...(hasRacks && { rack: `d${at + 1}` }) })),
  );
  return { folders, options: { nodes, partitions: 8, ...unhurried } };
}

/** Creates a cluster whose items all have the value 1, and closes it. */
export async function fillFolders(t: Teardown, layout: readonly string[]): Promise<SeveralFolders> {
  const planned = planFolders(t, layout);
  await writeRound(planned.options, 1);
  return planned;
}

/** Opens a cluster, sets all items to a value, and closes it. */
export async function writeRound(options: ClusterOptions, value: number): Promise<void> {
  await using cluster = await Cluster.open(options);
  await setItems(cluster, value);
}

const keys = Array.from({ length: ITEM_COUNT }, (_, at) => `k${at}`);

export async function setItems(cluster: Pick<Cluster, 'map'>, value: number): Promise<void> {
  await Promise.all(keys.map((key) => cluster.map('items').set(key, value)));
}

/** Returns the distinct values of the items. */
export async function valuesOf(cluster: Pick<Cluster, 'map'>): Promise<unknown[]> {
  return [...new Set(await Promise.all(keys.map((key) => cluster.map('items').get(key))))];
}

/** Records a cluster's events, including those emitted while it opened. */
export function eventsOf({ events }: Cluster): Seen<ClusterEvent> {
  const seen = new Seen<ClusterEvent>();
  events.recent.forEach(seen.add);
  events.on(seen.add);
  return seen;
}

export const isNews = (type: 'folder' | 'disks', status: string) => (event: ClusterEvent) =>
  event.type === type && event.status === status;

/**
 * Sets all items, and retries until that succeeds. Some writes fail until the cluster detects a
 * lost disk.
 */
export const setInTheEnd = (cluster: Cluster, value: number) =>
  askUntil(() =>
    setItems(cluster, value).then(
      () => true,
      () => false,
    ),
  );

/**
 * Makes a directory disappear, as if its disk were unmounted. Returns a function that restores it.
 */
export function unmount(folder: string): () => void {
  const away = `${folder}-away`;
  fs.renameSync(folder, away);
  return () => {
    fs.rmSync(folder, { recursive: true, force: true });
    fs.renameSync(away, folder);
  };
}

/**
 * Deletes a directory that is in use. It is renamed first, because nodes keep creating files during
 * the deletion.
 */
export function destroy(folder: string): void {
  const doomed = `${folder}-destroyed`;
  fs.renameSync(folder, doomed);
  fs.rmSync(doomed, { recursive: true });
}

/**
 * Copies a directory that is not in use. Returns a function that rolls the directory back to the
 * copy.
 */
export function snapshot(folder: string): () => void {
  const copy = `${folder}-snapshot`;
  fs.cpSync(folder, copy, { recursive: true });
  return () => {
    fs.rmSync(folder, { recursive: true, force: true });
    fs.renameSync(copy, folder);
  };
}
