/** Tests on the real host in virtual time that calls end by their deadlines (I38), and that a partition reopens with its outage. */
import test, { type ExecutionContext } from 'ava';
import type { Cluster } from '../../lib/index.ts';
import type { ItemAccess } from '../../lib/maps/contract/store/item-access.ts';
import type { VirtualProcess } from '../../lib/simulator/real-host/virtual-process.ts';
import { upTo } from '../helpers/isolation/tuned-cluster.ts';
import {
  type DeadlineScenario,
  DeadlineWorkload,
  FREEZES,
} from '../helpers/real-host/deadline-workload.ts';
import type { HostDeployment } from '../helpers/real-host/host-deployment.ts';
import { playOnHost } from '../helpers/real-host/run-host-seed.ts';
import { TIMED_CALLS } from '../helpers/real-host/timed-calls.ts';

const TIMEOUT_MS = 1000;
const options = { seed: 1, nodes: 3, partitions: 8, threads: 1, requestTimeoutMs: TIMEOUT_MS };

async function check(t: ExecutionContext, scenario: DeadlineScenario, limits = {}) {
  const cluster = { ...options, limits };
  const problem = await playOnHost({ cluster }, async (scene) => {
    const found = await new DeadlineWorkload(scenario, { ...scene, cluster }).play();
    if (found !== null) scene.report(found);
  });
  t.is(problem, null);
}

async function enterClient({ applications }: HostDeployment): Promise<Cluster> {
  const { callers, cluster } = [...applications][1]!;
  await callers[0]!.enter();
  return cluster!;
}

for (const [name, timeoutMs] of [
  ['an explicit', 600],
  ['the default', undefined],
] as const) {
  test.serial(`transactions at a hot key with ${name} timeout end while the host is frozen`, (t) =>
    check(t, {
      freeze: 'host',
      delayMs: 40,
      bursts: [{ kind: 'transaction on a hot key', count: 40, startMs: 0, timeoutMs }],
    }),
  );

  for (const freeze of FREEZES)
    test.serial(`all calls with ${name} timeout end while the ${freeze} is frozen [slow]`, (t) => {
      const bursts = Object.entries(TIMED_CALLS).flatMap(([kind, { stepCount }]) =>
        [0, 45, 300].map((startMs) => ({
          ...{ kind, count: 3, startMs },
          timeoutMs: stepCount === null ? undefined : timeoutMs,
        })),
      );
      return check(t, { freeze, delayMs: 50, bursts }, { clientRunningCountMax: 16 });
    });
}

test.serial('a queued burst ends although no host takes over', (t) =>
  check(
    t,
    { freeze: 'starting host', delayMs: 1, bursts: [{ kind: 'set', count: 40, startMs: 100 }] },
    { clientRunningCountMax: 2 },
  ),
);

test.serial('the calls on one job do not need a timeout each', (t) =>
  check(t, {
    freeze: 'host',
    delayMs: 0,
    bursts: [{ kind: 'calls on one job', count: 10, startMs: 10 }],
  }),
);

test.serial('the error of a call names its method and the host that is frozen', async (t) => {
  const problem = await playOnHost({}, async ({ deployment }) => {
    const cluster = await enterClient(deployment);
    const mapOf = (name: string) => cluster.map(name);
    const filter = () => true;
    const host = deployment.directory.owner as VirtualProcess;
    host.pause();
    const calls = [
      ['get', mapOf('a').get('key')],
      ['page', mapOf('b').page()],
      ['page', mapOf('b').page({ filter })],
      ['first', mapOf('b').first()],
      ['count', mapOf('b').count()],
      ['count', mapOf('b').count({ index: 'byId' })],
      ['indexNames', mapOf('c').indexNames()],
      ['removeIndex', mapOf('d').removeIndex('byId')],
      ['clear', mapOf('e').clear()],
      ['drop', mapOf('f').drop()],
    ] as const;
    const outcomes = await Promise.allSettled(calls.map(([, call]) => call));
    host.resume();
    for (const [at, [method]] of calls.entries())
      t.regex(
        (outcomes[at] as PromiseRejectedResult).reason.message,
        new RegExp(`^${method}\\(\\): timed out because the process or thread that hosts`),
      );
  });
  t.is(problem, null);
});

test.serial('a client asks a quiet host for a sign of life', async (t) => {
  const problem = await playOnHost({}, async ({ deployment, time }) => {
    const items: ItemAccess = Reflect.get(await enterClient(deployment), 'items');
    items.pollHost!();
    await time.sleep(100);
    items.pollHost!();
    t.false(items.pollHost!());
    await time.sleep(100);
    t.true(items.pollHost!());
  });
  t.is(problem, null);
});

test.serial('a listing that is aborted at any moment leaves no snapshot on the host', async (t) => {
  const problem = await playOnHost({}, async ({ deployment, time }) => {
    const map = (await enterClient(deployment)).map<number>('m');
    await map.setMany(upTo(1100).map((at) => [`k${at}`, at]));
    const { isolation } = deployment.host!.host.clients.items!;
    const [pin, close] = [isolation.pin.bind(isolation), isolation.close.bind(isolation)];
    const [opened, closed] = [new Set<number>(), new Set<number>()];
    const observed: Partial<typeof isolation> = {
      pin: async (...request) => {
        const result = await pin(...request);
        opened.add(result.session);
        return result;
      },
      close: (session, settings) => {
        closed.add(session);
        return close(session, settings);
      },
    };
    Object.assign(isolation, observed);
    for (const step of upTo(20)) {
      const aborter = new AbortController();
      const loop = Array.fromAsync(map.keys({ signal: aborter.signal })).catch(() => {});
      await time.sleep(0.04 * step);
      aborter.abort();
      await loop;
      await time.sleep(5);
    }
    t.true(opened.size > 0);
    t.deepEqual([...opened.difference(closed)], []);
  });
  t.is(problem, null);
});

test.serial('the wait for the next host counts toward the timeout of a request', async (t) => {
  const problem = await playOnHost({ cluster: options, processCount: 3 }, async (scene) => {
    const { deployment, time } = scene;
    const [host, ...others] = deployment.applications;
    await deployment.sleep(0);
    deployment.kill(host!);
    while (deployment.directory.owner === null) await deployment.sleep(0.1);
    const successor = others.find(({ process }) => process === deployment.directory.owner)!;
    const client = others.find((one) => one !== successor)!;
    successor.process.pause();
    void deployment.sleep(0.7 * TIMEOUT_MS).then(() => successor.process.resume());
    await client.callers[0]!.enter();
    await time.sleep(10);
    client.cluster!.events.follow(({ type }) => type === 'failover' && successor.process.pause());
    const startMs = time.nowMs;
    const call = client.cluster!.map('m').set('k', 1);
    await t.throwsAsync(call, { code: 'RINGLET_TIMEOUT' });
    t.true(time.nowMs - startMs < 1.2 * TIMEOUT_MS, `it took ${time.nowMs - startMs} ms`);
  });
  t.is(problem, null);
});

for (const [name, timeoutMs] of [
  ['have timed out', 900],
  ['go on to wait for another partition', 20_000],
] as const)
  test.serial(`a partition reopens after the calls that found its outage ${name}`, async (t) => {
    const cluster = { ...options, nodes: 8, requestTimeoutMs: 10_000, readCache: false };
    const problem = await playOnHost({ cluster }, async ({ deployment, time }) => {
      const store = await enterClient(deployment);
      const map = store.map<number>('m');
      const nodesOf = (group: string) => store.preferenceList(map, [group, 'x']);
      const apart = upTo(100)
        .map(String)
        .find((group) => !nodesOf(group).some((id) => nodesOf('g').includes(id)))!;
      const control = (group: string, action: 'pause' | 'resume') =>
        Promise.all(
          nodesOf(group)
            .slice(1)
            .map((id) => store.node(id)[action]()),
        );
      await map.set(['g', 'hot'], 0);
      let [attemptCount, isOver] = [0, false];
      const holder = store.transaction(async (tx) => {
        await tx.map(map).get(['g', 'hot']);
        if (++attemptCount === 1) await time.sleep(50);
        while (attemptCount > 1 && !isOver)
          await time.sleep(100).then(() => tx.map(map).get(['g', 'hot']));
        await tx.map(map).set(['g', 'hot'], 1);
      });
      await time.sleep(10);
      await map.set(['g', 'hot'], 2);
      await time.sleep(100);

      await control('g', 'pause');
      const keys = [
        [map, ['g', 'early']],
        [map, [apart, 'early']],
      ] as const;
      const early = store.transaction(keys, () => [1, 1], { timeoutMs }).catch(() => {});
      await time.sleep(800);
      const waiting = upTo(30).map((value) => map.set(['g', 'hot'], value));
      await control(apart, 'pause');
      await time.sleep(300);
      await control('g', 'resume');
      await time.sleep(300);

      await t.notThrowsAsync(map.set(['g', 'healthy'], 1, { timeoutMs: 100 }));
      isOver = true;
      await control(apart, 'resume');
      await Promise.all([holder, early, ...waiting]);
    });
    t.is(problem, null);
  });
