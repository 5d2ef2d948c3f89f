/**
 * The benchmark client for in-process LMDB, which acknowledges a write when its transaction commits
 * and fsyncs shortly afterward.
 */
import os from 'node:os';
import path from 'node:path';
import type { Dataset } from '../harness/dataset.ts';
import { bufferKeysOf, type Client, clientOf, importClient } from './client.ts';

interface Database {
  put(key: Buffer, value: Buffer): Promise<boolean>;
  getBinary(key: Buffer): Buffer | undefined;
  close(): Promise<void>;
}

interface LmdbModule {
  open(options: object): Database;
}

/** Opens a new LMDB database in the trial's temporary directory. */
export async function openLmdb(
  dataset: Dataset,
): Promise<{ readonly client: Client; close(): Promise<void> }> {
  const { open } = await importClient<LmdbModule>('lmdb');
  const file = path.join(os.tmpdir(), 'db');
  const db = open({ path: file, encoding: 'binary', keyEncoding: 'binary' });
  const client = clientOf(dataset, bufferKeysOf(dataset), {
    put: (key, value) => db.put(key, value),
    get: (key) => db.getBinary(key),
  });
  return { client, close: () => db.close() };
}
