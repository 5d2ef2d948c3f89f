/** Stores, keys and files for tests of partition stores. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import type { SpaceName } from '../../../lib/core/store/keyspace-id.ts';
import type {
  PartitionStore,
  RecordSpace,
  StoredRecord,
} from '../../../lib/core/store/partition-store.ts';
import type { NodeStoreOptions } from '../../../workers/storage/store/open-store.ts';
import { runBlocking } from '../../../workers/storage/wal/disk-steps.ts';
import {
  blocksSuffix,
  contentSuffixes,
  logSuffixes,
} from '../../../workers/storage/wal/file-names.ts';
import { type LogRow, rowAt } from '../../../workers/storage/wal/log-file.ts';
import { scanLog } from '../../../workers/storage/wal/log-scanner.ts';
import { seedOf } from '../../../workers/storage/wal/write-ahead-log.ts';
import { smallLimits } from './small-limits.ts';

export const clusterId = 'c'.repeat(32);
export const bootId = 'boot-1';

/** The suffixes that a store's files add to its path. */
export const storeSuffixes = [...contentSuffixes, '.mark'];

/** Creates a directory that is removed in the test's teardown. */
export function temporaryFolder(t: { teardown(work: () => void): void }): string {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-test-'));
  t.teardown(() => fs.rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** Returns options for a SQLite store with tiny limits and consecutive incarnation numbers. */
export function storeOptions(
  file: string,
  change: Partial<NodeStoreOptions> = {},
): NodeStoreOptions {
  let incarnation = 100 * ++openCount;
  return {
    path: file,
    clusterId,
    nodeId: 'a',
    durability: 'full',
    limits: smallLimits,
    partitionCount: 8,
    createIncarnation: () => ++incarnation,
    bootId,
    ...change,
  };
}

let openCount = 0;

/** Waits until all commits are fsynced and recorded in the high-water mark. */
export async function untilDurable(store: PartitionStore): Promise<void> {
  while (store.durableNumber < store.commitNumber) await setImmediate();
}

/**
 * Copies the files of an open store between two operations, as a killed process would leave them.
 */
export function copyStoreFiles(from: string, to: string): void {
  for (const suffix of storeSuffixes) {
    fs.rmSync(to + suffix, { force: true });
    if (fs.existsSync(from + suffix)) fs.copyFileSync(from + suffix, to + suffix);
  }
}

/** Returns the intact rows of a WAL file of node a's store, including the header row. */
export function logRows(file: string): LogRow[] {
  const [bytes, seed] = [fs.readFileSync(file), seedOf(clusterId, 'a')];
  return runBlocking(scanLog(file, seed)).segments.flatMap(({ first, last }) => {
    const rows = [first];
    while (rows.at(-1)!.end < last.end) rows.push(rowAt(bytes, rows.at(-1)!.end, seed)!);
    return rows;
  });
}

/** Truncates the WAL files of node a's store after the given commit. */
export function cutLogs(store: string, lastNumber: number): void {
  for (const file of logSuffixes.map((suffix) => store + suffix)) {
    if (!fs.existsSync(file)) continue;
    fs.truncateSync(
      file,
      logRows(file).findLast(({ commitNumber }) => commitNumber <= lastNumber)?.end ?? 0,
    );
  }
}

/** Inverts the bits of one byte of a file. */
export function flipByte(file: string, offset: number): void {
  const bytes = fs.readFileSync(file);
  bytes[offset] = ~bytes[offset]! & 0xff;
  fs.writeFileSync(file, bytes);
}

/**
 * Corrupts every occurrence of a string in a store's files, because freed pages may also contain
 * it.
 */
export function damageText(store: string, text: string): void {
  for (const file of ['', blocksSuffix, ...logSuffixes].map((suffix) => store + suffix)) {
    const bytes = fs.existsSync(file) ? fs.readFileSync(file) : Buffer.alloc(0);
    for (let at = bytes.indexOf(text); at !== -1; at = bytes.indexOf(text, at + 1)) {
      flipByte(file, at + text.length - 1);
    }
  }
}

export function partitionId(index: number): PartitionId {
  return index as PartitionId;
}

export function keyOf(text: string): RecordKey {
  return text as RecordKey;
}

export function bytesOf(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

/** Returns one of a store's record spaces by name. */
export function spaceOf(store: PartitionStore, name: SpaceName): RecordSpace {
  return name === 'records' ? store : store[name];
}

/** Converts the result of a read to a string that a test can compare and print. */
export function textOf(record: StoredRecord): string | null {
  if (record === null) return null;
  return typeof record === 'symbol' ? 'CORRUPT' : new TextDecoder().decode(record);
}
