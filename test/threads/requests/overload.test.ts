/**
 * Tests backpressure under overload. A burst is queued until it completes. Under sustained overload, requests
 * are rejected and memory stays bounded. Rates depend on the machine's load, so
 * `test/unit/sim/overload.test.ts` checks them under the virtual clock, and `npm run verify -- overload`
 * prints the real ones.
 */
import { openThreads } from '../../helpers/cluster/cluster-threads.ts';
import { describeOverload, runOverload } from '../../helpers/load/overload.ts';
import test from '../../helpers/runner/serial.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

test('backpressure: a burst of writes that exceeds the mailbox capacity is queued and stored completely', async (t) => {
  // The nodes reject requests that do not fit into their mailboxes, so the test passes only with client
  // backpressure.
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

test('backpressure: under 10x overload, requests are queued or rejected with error codes, and memory stays bounded', async (t) => {
  const durationMs = 1500;
  const report = await runOverload(t, { dataDir: quickFolder(t), durationMs, factor: 10 });
  for (const line of describeOverload(report)) t.log(line);
  const { failures } = report;
  // A request may fail only by being rejected with a definite error or by timing out.
  const codes = Object.keys(failures);
  const expected = ['RINGLET_OVERLOADED', 'RINGLET_TIMEOUT', 'RINGLET_QUORUM_UNMET'];
  t.deepEqual(
    codes.filter((code) => !expected.includes(code)),
    [],
  );
  t.true(report.mailboxCount <= report.mailboxCountMax);
  t.true(report.memoryBytes < 400 * 2 ** 20, 'memory is bounded');
  // The nodes still respond to stats calls. Only waiting for a CPU may make one outlast the overload.
  t.true(report.statsCount > 1 || report.statsMsMax < durationMs);
  t.true(report.statsMsMax < 5000);
  t.is(report.downCount, 0);
});
