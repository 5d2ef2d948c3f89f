/**
 * Tests timeouts and AbortSignals. Every request settles, and its error states whether it may have been
 * applied.
 */
import { getEventListeners } from 'node:events';
import type { ExecutionContext } from 'ava';
import { RingletError, string } from '../../../lib/index.ts';
import {
  keysOf,
  openThreads,
  outcomeAtDeadline,
  outcomeOf,
  Verdicts,
} from '../../helpers/cluster/cluster-threads.ts';
import test from '../../helpers/runner/serial.ts';

/** A bucket whose requests reach their coordinators and no other node. */
async function openStalled(t: ExecutionContext) {
  const { cluster } = await openThreads(t, { nodes: 3, threads: 2, requestTimeoutMs: 30_000 });
  const bucket = cluster.bucket('b', { codec: string });
  await bucket.put('stored', 'v');
  const verdicts = new Verdicts();
  await cluster.network.observe({}, verdicts.add);
  const kinds = ['ReplicaPut', 'ReplicaGet'] as const;
  await cluster.network.rule('stall', { kinds }, { type: 'hold' });
  return { cluster, bucket, verdicts };
}

test('a request whose signal has aborted is not sent', async (t) => {
  const { cluster, bucket, verdicts } = await openStalled(t);
  const reason = new Error('enough');
  const signal = AbortSignal.abort(reason);
  const error = await t.throwsAsync(bucket.put('k', 'v', { signal }), { name: 'AbortError' });
  t.true(error instanceof RingletError && error.code === 'RINGLET_ABORTED' && error.definite);
  t.is(error.cause, reason);
  t.is(await outcomeOf(bucket.get('k', { signal })), 'RINGLET_ABORTED definite');
  t.is(await outcomeOf(bucket.update('k', () => 'v', { signal })), 'RINGLET_ABORTED definite');
  await cluster.network.heal();
  t.is((await bucket.get('k', { r: 3 })).value, undefined);
  t.deepEqual(
    verdicts.all.filter(({ kind }) => kind === 'ReplicaPut'),
    [],
  );
});

test('a write that is aborted in flight fails with an indefinite error and may still be applied', async (t) => {
  const { cluster, bucket, verdicts } = await openStalled(t);
  const controller = new AbortController();
  const { signal } = controller;
  const put = t.throwsAsync(bucket.put('k', 'v', { signal }), { name: 'AbortError' });
  const get = outcomeOf(bucket.get('stored', { signal, r: 3 }));
  for (let held = 0; held < 4; held++) await verdicts.nextOf('hold');
  controller.abort();
  const error = await put;
  t.true(error instanceof RingletError && error.code === 'RINGLET_ABORTED' && !error.definite);
  t.is(await get, 'RINGLET_ABORTED definite');
  await cluster.network.heal();
  t.is((await bucket.get('k', { r: 3 })).value, 'v', 'the write was applied');
});

test('an AbortSignal shared by many requests leaks no listeners and causes no warning', async (t) => {
  const { cluster, bucket } = await openStalled(t);
  const warnings: Error[] = [];
  const onWarning = (warning: Error) => warnings.push(warning);
  process.on('warning', onWarning);
  const { signal } = new AbortController();
  const puts = Promise.all(keysOf('key', 100).map((key) => bucket.put(key, key, { signal })));
  t.is(getEventListeners(signal, 'abort').length, 1);
  await cluster.network.heal();
  await puts;
  t.is(getEventListeners(signal, 'abort').length, 0);
  process.off('warning', onWarning);
  t.deepEqual(warnings, []);
});

test('stalled requests fail with RINGLET_TIMEOUT after their timeoutMs', async (t) => {
  const { bucket } = await openStalled(t);
  const startedMs = performance.now();
  const outcomes = await Promise.all([
    outcomeAtDeadline(100, (short) => bucket.put('k', 'v', short)),
    outcomeAtDeadline(100, (short) => bucket.get('stored', { ...short, r: 3 })),
    outcomeAtDeadline(100, (short) => bucket.delete('stored', short)),
  ]);
  t.deepEqual(outcomes.slice(0, 2), ['RINGLET_TIMEOUT indefinite', 'RINGLET_TIMEOUT definite']);
  t.regex(outcomes[2]!, /^RINGLET_TIMEOUT/);
  const durationMs = performance.now() - startedMs;
  t.true(durationMs >= 89, `took ${durationMs} ms; the coordinator gets 90% of the timeout`);
  t.true(durationMs < 10_000, `${durationMs} ms`);
});

test('the client times out a request itself if the coordinator does not respond', async (t) => {
  const { cluster, bucket } = await openStalled(t);
  // The nodes are paused, because a running coordinator might report the timeout first.
  await Promise.all(cluster.nodeIds.map((id) => cluster.node(id).pause()));
  const put = (key: string) => outcomeOf(bucket.put(key, 'v', { timeoutMs: 0.1 }));
  const outcomes = new Set(await Promise.all(keysOf('key', 10).map(put)));
  t.deepEqual([...outcomes], ['RINGLET_TIMEOUT indefinite']);
});
