/** Tests the rules of calls that need real threads: blocked time, turns on the event loop, a shared host and closing. */
import { AsyncResource } from 'node:async_hooks';
import { pbkdf2 } from 'node:crypto';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import { Cluster, type ClusterOptions, connect, type RingletError } from '../../../lib/index.ts';
import { JobQueue } from '../../../lib/jobs/job-queue.ts';
import { keyAt, upTo } from '../../helpers/isolation/tuned-cluster.ts';
import test from '../../helpers/runner/serial.ts';

const TIMEOUT_MS = 2000;

function block(durationMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, durationMs);
}

async function open(t: ExecutionContext, place: string, options: ClusterOptions = {}) {
  const cluster = await Cluster.open({
    nodes: 3,
    durability: 'memory',
    requestTimeoutMs: 60_000,
    ...options,
  });
  t.teardown(() => cluster.close());
  const client = place === 'the host' ? cluster : await connect(await cluster.client());
  const rows = client.map<number>('rows');
  await rows.set('first', 0, { timeoutMs: 60_000 });
  return { cluster, client, rows };
}

const outcomesOf = async (calls: readonly Promise<unknown>[]) =>
  new Set(
    await Promise.all(
      calls.map((call) =>
        call.then(
          () => 'ok',
          ({ code }: RingletError) => code,
        ),
      ),
    ),
  );

for (const place of ['the host', 'a client']) {
  test(`default timeouts in ${place} omit the time in which its thread is blocked [slow]`, async (t) => {
    const { client, rows } = await open(t, place, {
      requestTimeoutMs: TIMEOUT_MS,
      limits: { clientRunningCountMax: 32 },
    });
    const calls = upTo(20).flatMap((at) => [
      rows.set(`set ${at}`, at),
      rows.update(`update ${at}`, () => at),
      rows.get(`get ${at}`),
      client.transaction((tx) => tx.map(rows).update(`transaction ${at}`, () => at)),
    ]);
    const limited = rows.set('limited', 1, { timeoutMs: TIMEOUT_MS / 2 });
    block(1.2 * TIMEOUT_MS);
    t.deepEqual(await Promise.all([outcomesOf(calls), outcomesOf([limited])]), [
      new Set(['ok']),
      new Set(['RINGLET_TIMEOUT']),
    ]);
  });

  test(`close() of ${place} settles all calls, and starts no callback`, async (t) => {
    const { client, rows } = await open(t, place);
    let isClosed = false;
    let lateCount = 0;
    const count = () => (lateCount += Number(isClosed));
    const calls = upTo(400).flatMap((at) => [
      rows.update(keyAt(at % 7), count),
      rows.get(keyAt(at % 7)),
      client.transaction(async (tx) => tx.map(rows).set(keyAt(at), count())),
      client.snapshot(count),
    ]);
    isClosed = true;
    const [outcomes] = await Promise.all([outcomesOf(calls), client.close()]);
    t.true(
      outcomes.isSubsetOf(new Set(['RINGLET_CLOSED', 'RINGLET_INTERRUPTED'])),
      [...outcomes].join(),
    );
    t.is(lateCount, 0);
  });

  test(`close() of ${place} with drain lets the earlier calls finish`, async (t) => {
    const { client, rows } = await open(t, place);
    const queue = new JobQueue<number>(client, 'jobs');
    const kinds: (() => Promise<unknown>)[] = [
      () => Promise.all(upTo(600).map((at) => rows.set(keyAt(at), at))),
      () => client.transaction((tx) => tx.map(rows).update('a', (value = 0) => value + 1)),
      () => rows.clear().then(() => {}),
      () => queue.add(1),
      () => client.bucket('bucket').put('a', new Uint8Array(1)),
    ];
    const calls = kinds.map((call) => call());
    await client.close({ drain: true });
    t.deepEqual(await outcomesOf(calls), new Set(['ok']));
    await t.throwsAsync(rows.get('a'), { code: 'RINGLET_CLOSED' });
  });
}

test('a second close() ends the wait for a callback that never returns', async (t) => {
  const { cluster } = await open(t, 'the host');
  const hung = cluster.transaction(() => new Promise(() => {}));
  await t.throwsAsync(cluster.close({ drain: 'yes' as never }), { code: 'RINGLET_OPTION_INVALID' });
  const [outcomes] = await Promise.all([
    outcomesOf([hung]),
    cluster.close({ drain: true }),
    cluster.close(),
  ]);
  t.deepEqual(outcomes, new Set(['RINGLET_CLOSED']));
});

test('callbacks that compute let the event loop run between them', async (t) => {
  const { cluster, rows } = await open(t, 'the host');
  let [runCount, runCountMax, isDone] = [0, 0, false];
  const tick = () => {
    runCount = 0;
    if (!isDone) setImmediate(tick);
  };
  tick();
  const hash = () =>
    cluster.transaction(async (tx) => {
      await tx.map(rows).get('first');
      runCountMax = Math.max(runCountMax, ++runCount);
      block(10);
    });
  await Promise.all(upTo(60).map(hash));
  isDone = true;
  t.true(runCountMax <= 20, `${runCountMax}`);
});

test("callbacks that queue for libuv's pool do not time out [slow]", async (t) => {
  const { cluster, rows } = await open(t, 'the host', { requestTimeoutMs: TIMEOUT_MS });
  const hash = () => promisify(pbkdf2)('password', 'salt', 50_000, 32, 'sha512');
  const startMs = performance.now();
  await Promise.all(upTo(8).map(hash));
  // The hashes keep the pool busy for about three timeouts, and each callback uses it twice.
  const count = Math.ceil((12 * TIMEOUT_MS) / (performance.now() - startMs));
  const signUp = (at: number) =>
    cluster.transaction(async (tx) => {
      await hash();
      await tx.map(rows).set(keyAt(at), (await hash()).length);
    });
  t.deepEqual(await outcomesOf(upTo(count).map(signUp)), new Set(['ok']));
});

test('a new client sends an eighth of a window before the host has responded', async (t) => {
  const { client, rows } = await open(t, 'a client');
  const calls = upTo(300).map((at) => rows.set(keyAt(at), at));
  t.is(Reflect.get(client, 'items').inFlightCount, 32);
  await Promise.all(calls);
});

test('a client lets only a few transactions wait in the host for one lock', async (t) => {
  const { client, rows } = await open(t, 'a client');
  // The first transaction on a map waits for its key type.
  await client.transaction([[rows, 'hot']]);
  const calls = upTo(30).map((at) =>
    client.transaction(
      [
        [rows, 'hot'],
        [rows, keyAt(at)],
      ],
      ([count = 0]) => [count + 1, at],
    ),
  );
  t.is(Reflect.get(client, 'items').inFlightCount, 4);
  t.deepEqual(
    (await Promise.all(calls)).map(([count]) => count),
    upTo(31).slice(1),
  );
});

test('writes that wait for a reservation in the host give up their places in a client', async (t) => {
  const { cluster, rows } = await open(t, 'a client', { limits: { clientRunningCountMax: 8 } });
  const own = cluster.map<number>('rows');
  const keys = upTo(40).map(keyAt);
  const context = new AsyncResource('another request');
  const blocked: Promise<unknown>[] = [];
  let endedCount = 0;
  let attemptCount = 0;
  await cluster.transaction(async (tx) => {
    await tx.map(own).getMany(keys);
    await context.runInAsyncScope(async () => {
      if (++attemptCount === 1) return void (await own.setMany(keys.map((key) => [key, 0])));
      blocked.push(...keys.map((key) => rows.set(key, 1).finally(() => endedCount++)));
      await rows.set('unrelated', 1);
      t.is(endedCount, 0);
    });
    await tx.map(own).set('first', 1);
  });
  await Promise.all(blocked);
  t.deepEqual([attemptCount, endedCount], [2, keys.length]);
});
