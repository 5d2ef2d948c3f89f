/** Clusters whose nodes are in several folders, each of which stands for a disk. */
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

/** On a busy machine nodes would take each other for down, and put off their comparisons. */
export const patient = { downMs: 60_000, latencyMsMax: 2000 };

/** Options for tests that are not about timeouts or failure detection, and may run on a busy machine. */
export const unhurried = { requestTimeoutMs: 30_000, background: patient } satisfies ClusterOptions;

/**
 * Makes no folder.
 *
 * @param layout For each folder the ids of its nodes, which are letters: `['ac', 'b']`.
 * @param hasRacks The nodes say that their folders are disks, although all are on one device.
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

/** A closed cluster whose items have the value 1. */
export async function fillFolders(t: Teardown, layout: readonly string[]): Promise<SeveralFolders> {
  const planned = planFolders(t, layout);
  await writeRound(planned.options, 1);
  return planned;
}

/** Opens a cluster, gives all items a value, and closes it. */
export async function writeRound(options: ClusterOptions, value: number): Promise<void> {
  await using cluster = await Cluster.open(options);
  await setItems(cluster, value);
}

const keys = Array.from({ length: ITEM_COUNT }, (_, at) => `k${at}`);

export async function setItems(cluster: Pick<Cluster, 'map'>, value: number): Promise<void> {
  await Promise.all(keys.map((key) => cluster.map('items').set(key, value)));
}

/** The different values that the items have. */
export async function valuesOf(cluster: Pick<Cluster, 'map'>): Promise<unknown[]> {
  return [...new Set(await Promise.all(keys.map((key) => cluster.map('items').get(key))))];
}

/** The events of a cluster, those of its opening included. */
export function eventsOf({ events }: Cluster): Seen<ClusterEvent> {
  const seen = new Seen<ClusterEvent>();
  events.recent.forEach(seen.add);
  events.on(seen.add);
  return seen;
}

export const isNews = (type: 'folder' | 'disks', status: string) => (event: ClusterEvent) =>
  event.type === type && event.status === status;

/** Writes until that succeeds for all items. Some fail while the cluster has not noticed a loss. */
export const setInTheEnd = (cluster: Cluster, value: number) =>
  askUntil(() =>
    setItems(cluster, value).then(
      () => true,
      () => false,
    ),
  );

/** Takes a folder away as an unmounted disk does. @returns a function that brings it back */
export function unmount(folder: string): () => void {
  const away = `${folder}-away`;
  fs.renameSync(folder, away);
  return () => {
    fs.rmSync(folder, { recursive: true, force: true });
    fs.renameSync(away, folder);
  };
}

/** Destroys a folder that is in use. It is renamed first, because nodes add files while it is deleted. */
export function destroy(folder: string): void {
  const doomed = `${folder}-destroyed`;
  fs.renameSync(folder, doomed);
  fs.rmSync(doomed, { recursive: true });
}

/** Copies a folder that is not in use. @returns a function that sets the folder back to the copy */
export function snapshot(folder: string): () => void {
  const copy = `${folder}-snapshot`;
  fs.cpSync(folder, copy, { recursive: true });
  return () => {
    fs.rmSync(folder, { recursive: true, force: true });
    fs.renameSync(copy, folder);
  };
}
