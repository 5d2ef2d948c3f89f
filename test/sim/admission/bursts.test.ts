/** Tests bursts and sustained overload in virtual time, on a cluster whose writes have a fixed capacity. */

import test, { type ExecutionContext } from 'ava';
import { RingletError, type Transaction } from '../../../lib/index.ts';
import { JobQueue } from '../../../lib/jobs/job-queue.ts';
import { partsOf } from '../../../lib/maps/api/public/cluster-map.ts';
import { keyAt, openTuned, type Tuning, upTo } from '../../helpers/isolation/tuned-cluster.ts';

const TIMEOUT_MS = 10_000;

function open(tuning: Tuning) {
  const tuned = openTuned({ isCached: true, ...tuning });
  const { cluster, delays, numbers } = tuned;
  /** Returns a function that gives the delay of each request to a server with one queue. */
  const serverOf = (serviceMs: number) => {
    let freeMs = 0;
    return () => {
      freeMs = Math.max(freeMs, cluster.nowMs) + serviceMs;
      return freeMs - cluster.nowMs;
    };
  };
  return {
    ...tuned,
    serverOf,
    /** Sends all writes through one server, and returns an object with the longest delay so far. */
    limitWrites(serviceMs: number) {
      const serve = serverOf(serviceMs);
      const writes = { slowestMs: 0 };
      delays.request = () => {
        const delayMs = serve();
        writes.slowestMs = Math.max(writes.slowestMs, delayMs);
        return delayMs;
      };
      return writes;
    },
    sets: (count: number, options = {}) =>
      upTo(count).map((at) => numbers.set(keyAt(at), at, options)),
    async timed(call: Promise<unknown>) {
      const startMs = cluster.nowMs;
      const error = await call.then(
        () => null,
        (thrown: RingletError) => thrown,
      );
      return {
        code: error?.code ?? 'ok',
        isDefinite: error?.definite,
        startMs,
        ms: cluster.nowMs - startMs,
      };
    },
  };
}

function burstTest(
  title: string,
  body: (t: ExecutionContext, fixture: ReturnType<typeof open>) => Promise<void>,
  tuning: Tuning = {},
) {
  test.serial(title, async (t) => {
    const fixture = open(tuning);
    await fixture.run(async () => {
      await fixture.rows.set('first', { value: -1 });
      await fixture.cluster.sleep(1000);
      await body(t, fixture);
    });
  });
}

burstTest(
  'a burst of writes that outlasts several timeouts succeeds',
  async (t, { limitWrites, sets, timed }) => {
    const writes = limitWrites(20);
    const { code, ms } = await timed(Promise.all(sets(2000)));
    t.true(writes.slowestMs < TIMEOUT_MS);
    t.is(code, 'ok');
    t.true(ms > 3 * TIMEOUT_MS && ms < 1.05 * 2000 * 20);
  },
);

for (const isRemote of [false, true]) {
  const place = isRemote ? 'another process' : 'the host';
  burstTest(
    `a burst of bookings in ${place} succeeds and overbooks nothing`,
    async (t, { cluster, rows, limitWrites }) => {
      limitWrites(10);
      const book = (at: number) =>
        cluster.transaction(async (tx) => {
          if ((await tx.map(rows).count({ index: 'value', equals: at % 150 })) < 2)
            await tx.map(rows).set(keyAt(at), { value: at % 150 });
        });
      await Promise.all(upTo(450).map(book));
      t.is(await rows.count({ prefix: 'k' }), 300);
    },
    { isRemote },
  );

  burstTest(
    `reads in ${place} follow the waiting writes`,
    async (t, { cluster, rows }) => {
      const query = { index: 'value', equals: 7 };
      await rows.page(query);
      await rows.getMany(['first', 'last']);
      // The reads start after the last write has started, by which time the one in the middle has committed.
      const writes = upTo(30).map((at) =>
        rows.set(at === 10 ? 'last' : keyAt(at), { value: at === 10 ? 7 : 0 }),
      );
      const reads = [
        rows.get('last'),
        rows.getMany(['first', 'last']).then((values) => values[1]),
        rows.first(query).then((item) => item?.value),
        rows.page(query).then(({ items }) => items[0]?.value),
        rows
          .values({ prefix: 'l' })
          .next()
          .then(({ value }) => value),
        rows.count(query).then((count) => ({ value: 7 * count })),
        cluster.transaction((tx) => tx.map(rows).get('last')),
      ];
      t.deepEqual(
        await Promise.all(reads),
        reads.map(() => ({ value: 7 })),
      );
      await Promise.all(writes);
    },
    { isRemote, clientRunningCountMax: 2 },
  );
}

burstTest(
  'cached reads do not queue',
  async (t, { rows, sets, limitWrites, timed, delays }) => {
    const query = { index: 'value', equals: -1 };
    const read = () =>
      Promise.all([
        rows.get('first'),
        rows.getMany(['first', 'x']),
        rows.page(),
        rows.page(query),
        rows.count(),
        rows.count(query),
      ]);
    await read();
    await read();
    limitWrites(100);
    delays.pageMs = 500;
    const others = [...sets(20), ...upTo(20).map(() => rows.page({ copy: 'any' }))];
    t.like(await timed(read()), { code: 'ok', ms: 0 });
    await Promise.all(others);
  },
  { clientRunningCountMax: 2 },
);

burstTest(
  'callbacks that wait for each other all start',
  async (t, { cluster, numbers, timed }) => {
    const barrier = Promise.withResolvers<void>();
    let count = 0;
    const meet = async (view: Pick<Transaction, 'map'>) => {
      await view.map(numbers).get('a');
      if (++count === 1000) barrier.resolve();
      await barrier.promise;
    };
    const { code, ms } = await timed(
      Promise.all(
        upTo(1000).map((at) =>
          at % 2 ? cluster.transaction(meet) : cluster.snapshot(meet as never),
        ),
      ),
    );
    t.is(code, 'ok');
    t.true(ms < 500, `${ms}`);
  },
);

burstTest(
  'a hung callback times out, and holds up no other',
  async (t, { cluster, numbers, timed }) => {
    const signUp = (at: number) =>
      cluster.transaction(async (tx) => {
        if (at < 10) await cluster.sleep(3_000_000);
        await tx.map(numbers).set(keyAt(at), at);
      });
    const outcomes = await Promise.all(upTo(100).map((at) => timed(signUp(at))));
    t.true(
      outcomes
        .slice(0, 10)
        .every(({ code, ms }) => code === 'RINGLET_TIMEOUT' && ms < 1.3 * TIMEOUT_MS),
    );
    t.true(outcomes.slice(10).every(({ code, ms }) => code === 'ok' && ms < 2000));
  },
  { clientRunningCountMax: 4 },
);

burstTest(
  "callbacks that queue for the application's own pool succeed, and a hung one times out",
  async (t, { cluster, numbers, serverOf, timed }) => {
    const hash = serverOf(300);
    const signUp = (at: number) =>
      cluster.transaction(async (tx) => {
        await cluster.sleep(at === 0 ? 3_000_000 : hash());
        await tx.map(numbers).set(keyAt(at), at);
      });
    const [hung, ...others] = await Promise.all(upTo(100).map((at) => timed(signUp(at))));
    t.deepEqual(
      others.filter(({ code }) => code !== 'ok'),
      [],
    );
    t.is(hung!.code, 'RINGLET_TIMEOUT');
    t.true(hung!.ms < 100 * 300 + 1.1 * TIMEOUT_MS);
  },
);

for (const callbackMs of [15, 100]) {
  burstTest(
    `a burst on a hot key whose callbacks take ${callbackMs} ms succeeds`,
    async (t, { cluster, numbers }) => {
      const increment = () =>
        cluster.transaction(async (tx) => {
          await tx.map(numbers).update('hot', (value = 0) => value + 1);
          await cluster.sleep(callbackMs);
        });
      await Promise.all(upTo(3).map(increment));
      await Promise.all(upTo(400).map(increment));
      t.is(await numbers.get('hot'), 403);
    },
  );
}

burstTest(
  'a client runs a fixed number of writes, and maps take turns',
  async (t, { numbers, texts, delays }) => {
    const started: string[] = [];
    let runningCount = 0;
    let runningCountMax = 0;
    delays.request = () => 100;
    const write = async (map: typeof numbers, at: number) => {
      await map.update(keyAt(at), () => {
        started.push(map.name);
        runningCountMax = Math.max(runningCountMax, ++runningCount);
        return at;
      });
      runningCount--;
    };
    const other = texts as unknown as typeof numbers;
    await Promise.all([
      ...upTo(100).map((at) => write(numbers, at)),
      ...upTo(10).map((at) => write(other, at)),
    ]);
    // The second map starts its first call although the window is full.
    t.is(runningCountMax, 9);
    t.true(started.lastIndexOf('texts') < 32, started.join());
  },
  { clientRunningCountMax: 8 },
);

burstTest(
  'more calls run while the links have latency',
  async (t, { cluster, sets, timed }) => {
    cluster.network.setDefault({ latencyMs: 100 });
    const aloneMs = (await timed(Promise.all(sets(1)))).ms;
    t.true((await timed(Promise.all(sets(32)))).ms < 2 * aloneMs);
  },
  { clientRunningCountMax: 8 },
);

burstTest(
  'writes to a silent partition do not fill the window',
  async (t, { cluster, numbers, sets, timed }) => {
    const { client } = Reflect.get(cluster, 'mapEnvironment');
    const { startPut } = client;
    const isSilent = (at: number) => partsOf(numbers).format.locate(keyAt(at)).partition === 3;
    client.startPut = (...request: never[]) => {
      const [partition, , , { timeoutMs }, , onFailed] = request as unknown as [
        number,
        0,
        0,
        { timeoutMs: number },
        0,
        (error: Error) => void,
      ];
      if (partition !== 3) startPut(...request);
      else
        void cluster
          .sleep(timeoutMs)
          .then(() => onFailed(new RingletError('RINGLET_TIMEOUT', 'silent', { definite: true })));
    };
    const outcomes = await Promise.all(sets(600).map(timed));
    t.true(upTo(600).filter(isSilent).length > 2 * 32);
    t.deepEqual(
      outcomes
        .filter(({ code, ms }, at) =>
          isSilent(at)
            ? code !== 'RINGLET_TIMEOUT' || ms > 1.3 * TIMEOUT_MS
            : code !== 'ok' || ms > TIMEOUT_MS / 2,
        )
        .slice(0, 3),
      [],
    );
  },
  { clientRunningCountMax: 32 },
);

burstTest(
  'queued writes outlast a stall of more than one timeout',
  async (t, { cluster, sets, timed }) => {
    for (const node of cluster.world.nodes) cluster.world.pause(node);
    const calls = sets(100).map(timed);
    await cluster.sleep(1.5 * TIMEOUT_MS);
    for (const node of cluster.world.nodes) cluster.world.resume(node);
    const failed = (await Promise.all(calls)).flatMap(({ code }, at) =>
      code === 'ok' ? [] : [at],
    );
    t.deepEqual(failed, upTo(8));
  },
  { clientRunningCountMax: 8 },
);

for (const kind of ['set', 'page', 'transaction'] as const) {
  burstTest(
    `a long burst of ${kind}() on unresponsive nodes fails within a few timeouts`,
    async (t, { cluster, numbers, timed }) => {
      const calls = {
        set: (key: string) => numbers.set(key, 1),
        page: () => numbers.page(),
        transaction: (key: string) => cluster.transaction((tx) => tx.map(numbers).set(key, 1)),
      };
      for (const node of cluster.world.nodes) cluster.world.pause(node);
      const outcomes = await Promise.all(upTo(200).map((at) => timed(calls[kind](keyAt(at)))));
      t.true(outcomes.every(({ code }) => code === 'RINGLET_TIMEOUT'));
      const lastMs = Math.max(...outcomes.map(({ ms }) => ms));
      t.true(lastMs < 3.5 * TIMEOUT_MS, `${lastMs} ms`);
    },
    { clientRunningCountMax: 8 },
  );
}

burstTest(
  'an explicit timeout includes the wait',
  async (t, { numbers, limitWrites, sets, timed }) => {
    limitWrites(20);
    const outcomes = await Promise.all(sets(200, { timeoutMs: 1000 }).map(timed));
    t.is(
      outcomes.find(({ ms }) => ms > 1010),
      undefined,
    );
    t.like(outcomes.at(-1), { code: 'RINGLET_TIMEOUT', isDefinite: true });
    t.is(await numbers.count(), outcomes.filter(({ code }) => code === 'ok').length);
  },
  { clientRunningCountMax: 4 },
);

for (const factor of [2, 5]) {
  burstTest(
    `arrivals at ${factor} times the capacity are shed, and useful work continues`,
    async (t, { cluster, numbers, limitWrites, timed }) => {
      const serviceMs = 100;
      limitWrites(serviceMs);
      const calls: ReturnType<typeof timed>[] = [];
      const offer = async (load: number, durationMs: number) => {
        for (
          const endMs = cluster.nowMs + durationMs;
          cluster.nowMs < endMs;
          await cluster.sleep(serviceMs / load)
        )
          calls.push(timed(numbers.set(keyAt(calls.length), 1)));
      };
      await offer(factor, 100_000);
      const endMs = cluster.nowMs;
      await offer(0.5, 20_000);
      const outcomes = await Promise.all(calls);
      const stored = outcomes.filter(({ code }) => code === 'ok');
      t.deepEqual(
        new Set(outcomes.map(({ code, isDefinite }) => `${code} ${isDefinite}`)),
        new Set(['ok undefined', 'RINGLET_OVERLOADED true']),
      );
      t.true(
        stored.filter(({ startMs, ms }) => startMs + ms < endMs).length >
          (0.95 * 100_000) / serviceMs,
      );
      t.true(stored.every(({ startMs, ms }) => startMs < endMs - 30_000 || ms < TIMEOUT_MS / 2));
      t.true(outcomes.slice(-20).every(({ code, ms }) => code === 'ok' && ms < 2 * serviceMs));
      t.is(await numbers.count(), stored.length);
    },
    { clientRunningCountMax: 8 },
  );
}

burstTest(
  'a fixed number of callers is never shed',
  async (t, { numbers, limitWrites }) => {
    limitWrites(100);
    await Promise.all(
      upTo(300).map(async (at) => {
        for (const round of upTo(3)) await numbers.set(keyAt(at), round);
      }),
    );
    t.is(await numbers.count(), 300);
  },
  { clientRunningCountMax: 8 },
);

burstTest(
  'idle callbacks are no backlog',
  async (t, { cluster }) => {
    const calls: Promise<void>[] = [];
    let startedCount = 0;
    const stayIdle = () => {
      startedCount++;
      return cluster.sleep(70_000);
    };
    // The queue keeps its length, so only the number of idle callbacks grows.
    for (const _ of upTo(650)) {
      while (calls.length < startedCount + 40) calls.push(cluster.snapshot(stayIdle));
      await cluster.sleep(100);
    }
    await t.notThrowsAsync(Promise.all(calls));
  },
  { clientRunningCountMax: 2 },
);

burstTest(
  'writes that wait for a reservation do not block other maps',
  async (t, { cluster, numbers, texts, sets, outside, attemptsOf, timed }) => {
    let blocked: Promise<unknown>[] = [];
    let other!: ReturnType<typeof timed>;
    await attemptsOf(async (tx, attempt) => {
      await tx.map(numbers).count();
      if (attempt === 1) await outside(() => numbers.set('conflict', 1));
      else
        outside(() => {
          blocked = sets(600);
          other = timed(texts.set('key', ''));
        });
      await cluster.sleep(3000);
      await tx.map(numbers).set('total', 1);
    });
    t.true((await other).ms < 1000);
    await Promise.all(blocked);
  },
);

burstTest(
  'a long setMany does not make the writes behind it time out',
  async (t, { numbers, texts, delays }) => {
    delays.request = () => 4000;
    const load = numbers.setMany(upTo(4200).map((at) => [keyAt(at), at]));
    await t.notThrowsAsync(Promise.all([load, ...upTo(60).map((at) => texts.set(keyAt(at), ''))]));
  },
  { clientRunningCountMax: 8 },
);

burstTest(
  "a job worker's heartbeats do not wait behind a burst",
  async (t, { cluster, sets, limitWrites, delays }) => {
    const stop = new AbortController();
    const working = new JobQueue(cluster, 'queue', { leaseMs: 1000 }).work(async () => {}, {
      signal: stop.signal,
    });
    await cluster.sleep(1000);
    limitWrites(20);
    const { request } = delays;
    let heartbeatCount = 0;
    delays.request = (key) => {
      if (key.includes('queue: held')) heartbeatCount++;
      return request(key);
    };
    await Promise.all(sets(500));
    t.true(heartbeatCount >= 15, `${heartbeatCount}`);
    stop.abort();
    await working;
  },
  { clientRunningCountMax: 8 },
);

burstTest(
  'a burst that moves on to a slower step is not shed',
  async (t, { texts, numbers, limitWrites, delays }) => {
    limitWrites(700);
    delays.pageMs = 1000;
    await Promise.all(
      upTo(300).map(async (at) => {
        await texts.page({ copy: 'any' });
        await numbers.set(keyAt(at), at);
      }),
    );
    t.is(await numbers.count(), 300);
  },
  { clientRunningCountMax: 4 },
);

burstTest(
  'a burst that arrives over three timeouts is not shed',
  async (t, { cluster, numbers, limitWrites, timed }) => {
    limitWrites(300);
    const calls: ReturnType<typeof timed>[] = [];
    for (const at of upTo(300)) {
      calls.push(timed(numbers.set(keyAt(at), at)));
      await cluster.sleep(TIMEOUT_MS / 100);
    }
    t.true((await Promise.all(calls)).every(({ code }) => code === 'ok'));
  },
  { clientRunningCountMax: 4 },
);

burstTest(
  'a burst after an overload is not shed',
  async (t, { cluster, numbers, sets, serverOf, delays, timed }) => {
    // One slow write keeps the queue from becoming idle.
    const serve = serverOf(100);
    delays.request = (key) => (key.endsWith('slow') ? 100_000 : serve());
    void numbers.set('slow', 0, { timeoutMs: 200_000 });
    const calls: ReturnType<typeof timed>[] = [];
    for (const at of upTo(1300)) {
      calls.push(timed(numbers.set(keyAt(at), at)));
      await cluster.sleep(50);
    }
    delays.request = () => 0;
    t.true((await Promise.all(calls)).some(({ code }) => code === 'RINGLET_OVERLOADED'));
    await cluster.sleep(10_000);
    await t.notThrowsAsync(Promise.all(sets(200)));
  },
  { clientRunningCountMax: 8 },
);
