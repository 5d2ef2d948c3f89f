/**
 * Measures the plain SQLite baseline for the cluster benchmarks: better-sqlite3 in WAL mode on one
 * thread, without replication. It measures upserts in fsynced transactions of 256, and then
 * sequential point reads.
 */
import { Latencies } from '../../lib/terminal/latencies.ts';
import { round } from '../../lib/terminal/output.ts';
import { createDataset, type Dataset, keyAt, valueAt } from '../harness/dataset.ts';
import type { Measurement } from '../harness/measurement.ts';
import { startMeter } from '../harness/meter.ts';
import { runAsTrial } from '../harness/trial.ts';
import { openSqliteTable, type SqliteTable } from './sqlite-table.ts';

const BATCH = 256;

interface YardstickOptions {
  readonly keys: number;
  /** The duration of each measured phase. */
  readonly seconds: number;
}

await runAsTrial(async ({ keys, seconds }: YardstickOptions) => {
  const dataset = createDataset(keys);
  const table = openSqliteTable('FULL');
  try {
    return measure(table, dataset, seconds);
  } finally {
    table.db.close();
  }
});

function measure(
  { db, upsert, select }: SqliteTable,
  dataset: Dataset,
  seconds: number,
): Measurement[] {
  const begin = db.prepare('BEGIN IMMEDIATE');
  const commit = db.prepare('COMMIT');
  const load = (from: number) => {
    begin.run();
    const end = Math.min(from + BATCH, dataset.keys.length);
    for (let index = from; index < end; index++) {
      upsert.run(dataset.keys[index]!, dataset.values[index % dataset.values.length]!);
    }
    commit.run();
  };
  for (let from = 0; from < dataset.keys.length; from += BATCH) load(from);
  const read = (operation: number) => {
    if (select.get(keyAt(dataset, operation)) === undefined)
      throw new Error('SQLite did not find a key that the benchmark had loaded');
  };
  const put = repeat(seconds, (operation) => {
    const startMs = performance.now();
    begin.run();
    for (let index = operation; index < operation + BATCH; index++) {
      upsert.run(keyAt(dataset, index), valueAt(dataset, index));
    }
    commit.run();
    return performance.now() - startMs;
  });
  const get = repeat(seconds, (operation) => {
    const startMs = performance.now();
    read(operation);
    // Only one read in 256 is timed, because reading the clock costs half as much as the read
    // itself.
    const waitedMs = performance.now() - startMs;
    for (let index = operation + 1; index < operation + BATCH; index++) read(index);
    return waitedMs;
  });
  const settings = { keys: dataset.keys.length };
  return [
    { name: 'yardstick put', settings, figures: put },
    { name: 'yardstick get', settings, figures: get },
  ];
}

/**
 * Calls `step` repeatedly for `seconds` and returns the metrics, after a warm-up of a fifth of that
 * time. Each call receives the number of its first operation, performs {@link BATCH} operations,
 * and returns a latency in milliseconds.
 */
function repeat(seconds: number, step: (operation: number) => number): Measurement['figures'] {
  let operation = 0;
  const runFor = (duration: number) => {
    const latencies = new Latencies();
    const [first, endMs] = [operation, performance.now() + duration * 1000];
    for (; performance.now() < endMs; operation += BATCH) {
      latencies.record('', step(operation), null);
    }
    return { latencies, count: operation - first };
  };
  runFor(seconds / 5);
  const meter = startMeter();
  const { latencies, count } = runFor(seconds);
  const reading = meter();
  const { p50, p99, p999 } = latencies.total(reading.seconds);
  return {
    opsPerSecond: Math.round(count / reading.seconds),
    cpuMicros: round((reading.cpuSeconds * 1e6) / count, 1),
    p50Ms: p50,
    p99Ms: p99,
    p999Ms: p999,
    othersShare: reading.othersShare,
  };
}
