/**
 * Benchmarks classic-level, an in-process LevelDB. It acknowledges a write once the operating
 * system has it, without an fsync.
 */
import os from 'node:os';
import path from 'node:path';
import { createDataset } from '../harness/dataset.ts';
import { runAsTrial } from '../harness/trial.ts';
import { clientOf, importClient, measure, type PeerOptions } from './client.ts';

interface Level {
  open(): Promise<void>;
  put(key: Uint8Array, value: Uint8Array): Promise<void>;
  get(key: Uint8Array): Promise<Uint8Array | undefined>;
  close(): Promise<void>;
}

interface LevelModule {
  readonly ClassicLevel: new (folder: string, options: object) => Level;
}

await runAsTrial(async ({ keys, seconds }: PeerOptions) => {
  const { ClassicLevel } = await importClient<LevelModule>('classic-level');
  const dataset = createDataset(keys);
  const folder = path.join(os.tmpdir(), 'db');
  const db = new ClassicLevel(folder, { keyEncoding: 'view', valueEncoding: 'view' });
  await db.open();
  const measurements = await measure({ client: clientOf(dataset, dataset.keys, db), seconds });
  await db.close();
  return measurements;
});
