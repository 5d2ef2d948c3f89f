/** Compares concurrent updates of one key with the same number of updates of distinct keys. */
import assert from 'node:assert/strict';
import type { Figures } from '../scale/measure.ts';
import type { Subject } from './subject.ts';

const UPDATE_COUNT = 20_000;

/** Returns no figures for a bucket, whose updates are not atomic. */
export async function measureHotKey(subject: Subject): Promise<Figures> {
  if (subject.setup.api !== 'map') return {};
  const counters = subject.cluster.map<number>('counters');
  const increment = async (length: number, keyAt: (index: number) => string) => {
    await subject.settle();
    const startMs = performance.now();
    const results = await Promise.allSettled(
      Array.from({ length }, (_, index) => counters.update(keyAt(index), (value = 0) => value + 1)),
    );
    const seconds = (performance.now() - startMs) / 1000;
    return { seconds, errors: results.filter(({ status }) => status === 'rejected').length };
  };
  const updateCount = subject.workload.scaled(UPDATE_COUNT);
  await increment(updateCount / 4, (index) => `warm-up ${index % 2000}`);
  const spread = await increment(updateCount, (index) => `key ${index}`);
  const hot = await increment(updateCount, () => 'hot');
  if (hot.errors === 0) assert.equal(await counters.get('hot'), updateCount);
  return { updateCount, ...hot, spreadSeconds: spread.seconds, spreadErrors: spread.errors };
}
