/** A builder keeps the lease on a backfill only while it makes progress. */
import test from 'ava';
import { withBackfillLease } from '../../lib/maps/api/index/backfill-lease.ts';
import { BackfillReporter } from '../../lib/maps/api/index/backfill-reporter.ts';
import { InDoubtFixture } from '../helpers/cluster/in-doubt-fixture.ts';
import { settingsOf } from '../helpers/cluster/request-settings.ts';

const STEP_MS = 100;

/**
 * Returns true if a second client starts to build within ten seconds.
 *
 * @param taskMs The duration of the other tasks on the builder's thread, which delay its timers.
 */
async function isTakenOver(itemsPerSecond: number, taskMs: number): Promise<boolean> {
  const { cluster, process } = new InDoubtFixture();
  const { environment } = process;
  const settings = settingsOf({ n: 3, r: 2, w: 2 });
  const sleep = (durationMs: number) => cluster.sleep(Math.max(durationMs, taskMs));
  const time = Object.create(environment.time, { sleep: { value: sleep } });
  const reporter = new BackfillReporter({});
  void withBackfillLease({ ...environment, time }, 'm', settings, reporter, async () => {
    for (let elapsedMs = 0; elapsedMs < 20_000; elapsedMs += STEP_MS) {
      await cluster.sleep(STEP_MS);
      for (let count = 0; count < (itemsPerSecond * STEP_MS) / 1000; count++) reporter.onItem();
    }
  });
  await cluster.run(10);
  let hasStarted = false;
  void withBackfillLease(environment, 'm', settings, new BackfillReporter({}), async () => {
    hasStarted = true;
  });
  await cluster.run(10_000);
  return hasStarted;
}

test('a builder that does not advance loses its lease', async (t) => {
  t.true(await isTakenOver(0, 0));
});

test('a builder that is slow because its thread is busy loses its lease', async (t) => {
  t.true(await isTakenOver(500, 250));
});

test('a builder keeps its lease if only the nodes are slow', async (t) => {
  t.false(await isTakenOver(10, 0));
});

test('a fast builder keeps its lease although its thread is busy', async (t) => {
  t.false(await isTakenOver(10_000, 50));
});
