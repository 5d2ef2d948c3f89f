/**
 * Creates data directories with known contents without running a cluster. They are either closed
 * cleanly or held open by `data-folder-child.ts`.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import {
  bucketPrefix,
  INTENT_PREFIX,
  mapPrefix,
  type RecordKey,
  recordKey,
  SEQUENCE_KEY,
} from '../../../lib/core/base/address.ts';
import { GROUP_SEPARATOR } from '../../../lib/core/base/key.ts';
import {
  emptyVersionSet,
  encodeVersionSet,
  NO_EXPIRY,
  updateVersionSet,
} from '../../../lib/core/clock/version-set.ts';
import { createActorId } from '../../../lib/core/clock/version-vector.ts';
import type { Durability } from '../../../lib/core/config/durability.ts';
import type { PartitionStore } from '../../../lib/core/store/partition-store.ts';
import {
  type DataDirectory,
  openDataDirectory,
} from '../../../workers/storage/directory/data-directory.ts';
import { type NodeStore, openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { siblingValueOf } from '../cluster/item-bytes.ts';
import { bytesOf, keyOf, partitionId, storeOptions, untilDurable } from './store-fixture.ts';

const childFile = fileURLToPath(new URL('./data-folder-child.ts', import.meta.url));

/** The default node IDs of these directories. */
export const folderNodes = ['a', 'b', 'c'] as const;

/** A data directory whose stores are open in this process. */
interface OpenFolder {
  readonly directory: DataDirectory;
  readonly stores: ReadonlyMap<string, NodeStore>;
}

/**
 * Opens a data directory, and creates it if necessary.
 * @param opened The nodes whose stores are opened.
 */
export function openFolder(
  folder: string,
  nodeIds: readonly string[] = folderNodes,
  durability: Durability = 'full',
  opened = nodeIds,
): OpenFolder {
  const nodes = nodeIds.map((id, index) => ({ id, weight: index === 1 ? 2 : 1, rack: null }));
  const shape = { seed: 42, partitions: 64, nodes, replicationFactor: 3 };
  const directory = openDataDirectory(folder, { shape, asked: [] });
  const { clusterId, bootId } = directory;
  const hasPeers = nodeIds.length > 1;
  try {
    const stores = opened.map((nodeId): [string, NodeStore] => {
      const { storePath, markPath } = directory.filesOf(nodeId);
      const own = { nodeId, clusterId, bootId, durability, markPath, hasPeers };
      return [nodeId, openNodeStore(storeOptions(storePath, own))];
    });
    return { directory, stores: new Map(stores) };
  } catch (error) {
    directory.close();
    throw error;
  }
}

/**
 * Fills the stores of a directory with {@link fillStore}, even if they are already filled, and
 * closes them cleanly.
 */
export async function fillFolder(
  folder: string,
  ...rest: [(readonly string[])?, Durability?]
): Promise<void> {
  const { directory, stores } = openFolder(folder, ...rest);
  for (const store of stores.values()) {
    fillStore(store);
    await untilDurable(store);
    store.close();
  }
  directory.close();
}

/**
 * The number of records that {@link fillStore} writes. One is a tombstone, and one has two
 * siblings.
 */
export const FILLED_COUNT = 12;

/** The number of partitions over which {@link fillStore} spreads its records. */
export const FILLED_PARTITIONS = 4;

/** The number of commits that {@link fillStore} makes. */
export const FILLED_COMMITS = FILLED_COUNT + 3;

/**
 * Commits the records one at a time, then two hints and a metadata entry, and finally removes one
 * hint.
 */
export function fillStore(store: PartitionStore): void {
  for (let index = 0; index < FILLED_COUNT; index++) {
    const partition = partitionId(index % FILLED_PARTITIONS);
    store.put(partition, filledKey(index), recordOf(index));
    store.commit();
  }
  store.hints.put(partitionId(5), filledKey(100), bytesOf('hint 1'));
  store.commit();
  store.hints.put(partitionId(5), filledKey(101), bytesOf('hint 2'));
  store.notes.put(partitionId(7), keyOf('epoch'), bytesOf('1'));
  store.commit();
  store.hints.remove(partitionId(5), filledKey(101));
  store.commit();
}

/**
 * Adds identical map records to each node of a closed directory: a plain item, an item in a group,
 * an expired item, a deleted item, a pending transaction's intent, and the sequence number record.
 */
export async function fillMap(folder: string): Promise<void> {
  const { directory, stores } = openFolder(folder);
  const items: [key: string, value: string | null, expiresMs: number][] = [
    [`${mapPrefix('orders')}tea`, 'for ann', NO_EXPIRY],
    [`${mapPrefix('orders')}ann${GROUP_SEPARATOR}tea`, secretOf(50), NO_EXPIRY],
    [`${mapPrefix('orders')}expired`, 'for ann', 1],
    [`${mapPrefix('orders')}deleted`, null, 1],
    [`${INTENT_PREFIX}1a`, secretOf(51), NO_EXPIRY],
    [SEQUENCE_KEY, '', NO_EXPIRY],
  ];
  for (const store of stores.values()) {
    for (const [key, text, expiresMs] of items) {
      const item = { sequenceNumber: 1, value: text === null ? null : bytesOf(text), expiresMs };
      const value = siblingValueOf(item);
      const write = { value, expiresMs, timestamp: 0 };
      const set = updateVersionSet(emptyVersionSet(false, 3), [], createActorId(0, 1), write);
      store.put(partitionId(0), key as RecordKey, encodeVersionSet(set));
    }
    store.commit();
    await untilDurable(store);
    store.close();
  }
  directory.close();
}

/**
 * Returns the key of a record. The key contains a character that must be escaped when it is
 * printed.
 */
export function filledKey(index: number) {
  return recordKey(bucketPrefix('carts'), `cart:${index}`);
}

/** Returns a value that is easy to find in a file and that no report may reveal. */
export function secretOf(index: number): string {
  return `<secret ${index}>`;
}

function recordOf(index: number): Uint8Array {
  const value = index === 1 ? null : bytesOf(secretOf(index));
  const actors = [createActorId(0, 1), createActorId(1, 1)].slice(0, index === 2 ? 2 : 1);
  let set = emptyVersionSet(false, 3);
  for (const actor of actors) set = updateVersionSet(set, [], actor, { value, timestamp: 0 });
  return encodeVersionSet(set);
}

/** A child process that has a data directory open. */
interface FolderProcess {
  readonly pid: number;
  /** Kills the process and waits for it to exit. */
  kill(): Promise<void>;
}

/**
 * Starts a process that opens and fills a data directory, and keeps it open.
 * @param isBusy True if the process keeps committing afterwards.
 */
export async function holdFolder(folder: string, isBusy = false): Promise<FolderProcess> {
  const child: ChildProcess = spawn(
    process.execPath,
    ['--no-warnings', childFile, folder, String(isBusy)],
    { stdio: ['pipe', 'pipe', 'inherit'] },
  );
  const exited = once(child, 'exit');
  for await (const _ of createInterface({ input: child.stdout! })) break;
  return {
    pid: child.pid!,
    async kill() {
      child.kill('SIGKILL');
      await exited;
    },
  };
}

/**
 * Lists every file and directory with its inode, timestamps and content hash, so that a test can
 * verify that nothing changed.
 */
export function snapshotOf(folder: string): string[] {
  return ['.', ...fs.readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort()].map(
    (name) => {
      const file = path.join(folder, name);
      const { ino, mode, mtimeNs, ctimeNs, nlink, size } = fs.lstatSync(file, { bigint: true });
      const content = fs.lstatSync(file).isFile()
        ? createHash('sha256').update(fs.readFileSync(file)).digest('hex')
        : '';
      return [name, ino, mode, nlink, size, mtimeNs, ctimeNs, content].join(' ');
    },
  );
}
