/** The timeline benchmarks run briefly, and lose no write. */
import test from 'ava';
import type { TimelineResults } from '../../lib/benchmarking/run/timeline/results.ts';
import { run } from './scripts.ts';

/** Runs a short version of a timeline. The command fails if an event fails or a write is lost. */
async function runTimeline(name: string, ...overrides: string[]): Promise<TimelineResults> {
  const small = '--phase 0.3 --duration 12s --warmup 0 --records 500 --target 50 --json'.split(' ');
  return JSON.parse(await run('run.ts', name, ...small, ...overrides)).timeline;
}

test.serial(
  'recovery benchmark: a node catches up after downtime and after losing its files',
  async (t) => {
    t.like(await runTimeline('away'), {
      recovery: ['restart b'],
      convergence: { isConverged: true },
      loss: { checkedRecords: 500, lostWrites: 0 },
    });
  },
);

test.serial('flush benchmark: the disk stays slow until the end of the run', async (t) => {
  t.like(await runTimeline('flush', '--duration', '5s'), { recovery: ['slow-disk b 0'] });
});

test.serial(
  'rebalancing benchmark: transfers copy the records to a new replica node',
  async (t) => {
    const { rebalancing } = await runTimeline('transfer', '--duration', '5s');
    t.true(rebalancing[0]!.bytesMoved > 200 * 100);
  },
);

test.serial(
  'rebalancing benchmark: adding, replacing and removing nodes causes no errors and loses no writes',
  async (t) => {
    const { events, loss } = await runTimeline('ring');
    t.is(events.length, 7);
    t.like(loss, { checkedRecords: 500, lostWrites: 0 });
  },
);

test.serial('the resilience benchmark reports a phase for each fault', async (t) => {
  const { phases } = await runTimeline('resilience');
  t.regex(phases.map(({ label }) => label).join(), /slow-disk.*kill.*restart.*join/);
});
