/**
 * More load than a cluster can bear. A burst is held back until it is done. If the load continues,
 * requests are refused in the end, and memory stays bounded. Rates depend on what else the machine does, so
 * `test/unit/sim/overload.test.ts` judges them under the virtual clock, and `npm run verify -- overload` prints the real ones.
 */
import { openThreads } from '../../helpers/cluster/cluster-threads.ts';
import { describeOverload, runOverload } from '../../helpers/load/overload.ts';
import test from '../../helpers/runner/serial.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

test('ten times as many writes at once as mailboxes have room for are all stored', async (t) => {
  // The nodes refuse what does not fit into their mailboxes, so the test passes only if the client
  // holds requests back.
  const limits = { mailboxCountMax: 1000, coordinatorCountMax: 80 };
  const requestTimeoutMs = 60_000;
  const options = { nodes: 5, durability: 'normal', limits, requestTimeoutMs } as const;
  const { cluster } = await openThreads(t, options);
  const bucket = cluster.bucket('burst', { lastWriterWins: true });
  const value = new Uint8Array(100);
  const count = 4000;
  await Promise.all(Array.from({ length: count }, (_, index) => bucket.put(`k${index}`, value)));
  let found = 0;
  for await (const _ of bucket.keys()) found++;
  t.is(found, count);
  const entries = await Promise.all(
    Array.from({ length: count }, (_, index) => bucket.get(`k${index}`)),
  );
  t.true(entries.every((entry) => entry.value?.length === value.length));
});

test('ten times the load: held back or refused with typed errors, within bounds of memory', async (t) => {
  const report = await runOverload(t, { dataDir: quickFolder(t), durationMs: 1500, factor: 10 });
  for (const line of describeOverload(report)) t.log(line);
  const { failures } = report;
  // Requests may only be refused with a definite error, or reach their deadline.
  const codes = Object.keys(failures);
  const expected = ['RINGLET_OVERLOADED', 'RINGLET_TIMEOUT', 'RINGLET_QUORUM_UNMET'];
  t.deepEqual(
    codes.filter((code) => !expected.includes(code)),
    [],
  );
  t.true(report.mailboxCount <= report.mailboxCountMax);
  t.true(report.memoryBytes < 400 * 2 ** 20, 'memory is bounded');
  // The nodes still answer calls for statistics.
  t.true(report.statsCount > 1);
  t.true(report.statsMsMax < 5000);
  t.is(report.downCount, 0);
});
