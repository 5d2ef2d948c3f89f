/** Benchmarks puts and gets on LMDB. */
import { createDataset } from '../harness/dataset.ts';
import { runAsTrial } from '../harness/trial.ts';
import { measure, type PeerOptions } from './client.ts';
import { openLmdb } from './lmdb-client.ts';

await runAsTrial(async ({ keys, seconds }: PeerOptions) => {
  const { client, close } = await openLmdb(createDataset(keys));
  const measurements = await measure({ client, seconds });
  await close();
  return measurements;
});
