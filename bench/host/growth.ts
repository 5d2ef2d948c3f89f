/**
 * Measures what a put costs and writes when there are few keys and when there are many. Nodes gather records and write many
 * at a time, so a phase has as many puts as it takes all nodes to do that twice.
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
/** Other systems do not tell what a process writes. */
const isLinux = process.platform === 'linux';

interface GrowthOptions {
  /** The numbers of keys to measure with, in ascending order. */
  readonly keyCounts: readonly number[];
  /** The number of puts of each phase. Their keys are random. */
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

/** The bytes that this process has written to a disk. */
function writtenBytes(): number {
  if (!isLinux) return 0;
  const [, bytes] = /^write_bytes: (\d+)$/m.exec(fs.readFileSync('/proc/self/io', 'utf8')) ?? [];
  return Number(bytes);
}
