/**
 * Measures write amplification: the CPU time and bytes written per put, with a small and a large
 * data set. Nodes buffer records and flush them in bulk, so each phase has enough puts for every
 * node to flush twice.
 */
import fs from 'node:fs';
import { Prng } from '../../lib/core/base/prng.ts';
import { round } from '../../lib/terminal/output.ts';
import type { Measurement } from '../harness/measurement.ts';
import { startMeter } from '../harness/meter.ts';
import { numbers, performAll } from '../harness/phase.ts';
import { runAsTrial } from '../harness/trial.ts';
import { openCluster } from '../macro/open-cluster.ts';
import { CLUSTER } from './cluster-options.ts';

const VALUE_BYTES = 100;
const SEED = 1;
/** Only Linux reports how many bytes a process writes to disk. */
const isLinux = process.platform === 'linux';

interface GrowthOptions {
  /** The data set sizes to measure, as numbers of keys in ascending order. */
  readonly keyCounts: readonly number[];
  /** The number of puts to random keys in each phase. */
  readonly puts: number;
}

await runAsTrial(async ({ keyCounts, puts }: GrowthOptions) => {
  const { cluster } = await openCluster({ ...CLUSTER, durability: 'full' });
  await using _ = cluster;
  const bucket = cluster.bucket<Uint8Array>('bench', { lastWriterWins: true });
  const value = new Uint8Array(VALUE_BYTES).fill(1);
  const random = new Prng(SEED);
  const put = async (index: number) => {
    await bucket.put(`key${index}`, value);
  };
  const measurements: Measurement[] = [];
  let loadedCount = 0;
  for (const keys of keyCounts) {
    await performAll(numbers(loadedCount, keys), put);
    loadedCount = keys;
    const before = writtenBytes();
    const meter = startMeter();
    await performAll(numbers(0, puts), () => put(random.int(keys)));
    const { seconds, cpuSeconds, othersShare } = meter();
    const figures = {
      opsPerSecond: Math.round(puts / seconds),
      cpuMicros: round((cpuSeconds * 1e6) / puts, 1),
      ...(isLinux && { writtenBytes: Math.round((writtenBytes() - before) / puts) }),
      othersShare,
    };
    measurements.push({ name: 'put of a random key', settings: { keys }, figures });
  }
  return measurements;
});

/**
 * Returns the number of bytes that this process has written to disk, or 0 on systems other than
 * Linux.
 */
function writtenBytes(): number {
  if (!isLinux) return 0;
  const [, bytes] = /^write_bytes: (\d+)$/m.exec(fs.readFileSync('/proc/self/io', 'utf8')) ?? [];
  return Number(bytes);
}
