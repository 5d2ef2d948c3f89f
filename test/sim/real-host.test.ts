/** The real host in virtual time: its processes, the sweep that runs on them, and the bugs that it has found. */
import test from 'ava';
import { nodeAddress } from '../../lib/core/base/address.ts';
import { allocateBytes } from '../../lib/core/base/bytes.ts';
import { VirtualPort } from '../../lib/simulator/real-host/virtual-links.ts';
import { VirtualLoop } from '../../lib/simulator/real-host/virtual-loop.ts';
import { VirtualProcess } from '../../lib/simulator/real-host/virtual-process.ts';
import { playOnHost, runHostSeed } from '../helpers/real-host/run-host-seed.ts';

test.serial('a paused process runs its tasks late, and a killed one never does', async (t) => {
  const loop = new VirtualLoop();
  const [paused, killed] = ['paused', 'killed'].map((name) => new VirtualProcess(loop, name));
  const events: string[] = [];
  for (const process of [paused!, killed!]) {
    process.hold(() => events.push(`${process.name} released at ${loop.nowMs}`));
    const run = async () => {
      await loop.sleep(10);
      events.push(`${process.name} ran at ${loop.nowMs}`);
    };
    loop.schedule(0, () => void run(), process);
  }
  loop.schedule(5, () => paused!.pause());
  loop.schedule(5, () => killed!.kill());
  loop.schedule(30, () => paused!.resume());
  await loop.sleep(50);
  t.deepEqual(events, ['killed released at 5', 'paused ran at 30']);
});

test.serial('a port takes a buffer from its sender, and rejects one that is reused', (t) => {
  const [near] = VirtualPort.createPair(new VirtualLoop(), () => 0);
  const own = new Uint8Array(100);
  near.postMessage(own, [own.buffer]);
  t.is(own.length, 0);
  const pooled = allocateBytes(100);
  t.throws(() => near.postMessage(pooled, [pooled.buffer]), { message: /two owners/ });
});

test.serial('a seed repeats exactly, although processes fail in it', async (t) => {
  const plan = {
    faults: ['kill host', 'close host', 'pause process'],
    faultIntervalMs: 200,
  } as const;
  const first = await runHostSeed(1, { plan }, ['I34']);
  t.is(first.violation, null);
  for (const kind of plan.faults) t.true(first.sometimes[`real host: ${kind}`]! > 0, kind);
  await runHostSeed(2, { plan }, ['I33']);
  t.deepEqual(await runHostSeed(1, { plan }, ['I34']), first);
});

test.serial('calls succeed while a node is down during a ring change [slow]', async (t) => {
  for (const seed of [1, 2, 3]) t.is((await runHostSeed(seed, {}, ['I28'])).violation, null);
});

test.serial('listings leave their window soon after two nodes have frozen', async (t) => {
  t.is((await runHostSeed(475, {}, ['I37'])).violation, null);
});

test.serial(
  'writes leave the send window if their coordinator reports a split after a hedge',
  async (t) => {
    t.is((await runHostSeed(347, {}, ['I37'])).violation, null);
  },
);

test.serial('a burst on one job fails with its first call while the host is frozen', async (t) => {
  t.is((await runHostSeed(449, {}, ['I38'])).violation, null);
});

test.serial('a bulk call that queues twice ends while the host is frozen', async (t) => {
  t.is((await runHostSeed(609, {}, ['I38'])).violation, null);
});

test.serial(
  'a read that is in flight when the host is killed sees no later write of its client',
  async (t) => {
    const outcomes = new Set<string>();
    for (let killMs = 5; killMs < 130; killMs += 20) {
      const problem = await playOnHost({}, async ({ deployment }) => {
        const [host, client] = deployment.applications;
        const own = client!.callers[0]!;
        await own.enter();
        const map = own.map();
        await map.setMany(['a', 'b'].map((key) => [key, 'old']));
        await deployment.inject((faults) => {
          for (const node of deployment.upNodes) faults.slowDisk(node, 50);
        });
        await own.enter();
        const calls = [
          map.set('a', 'earlier'),
          map.getMany(['a', 'b']),
          map.getMany(['a', 'c']),
          map.set('b', 'later'),
        ].map((call) => own.endOf<string | unknown[]>(call));
        void deployment.sleep(killMs).then(() => deployment.kill(host!));
        const [, overtaken, unrelated] = await Promise.all(calls);
        outcomes.add(
          `${overtaken!.result?.[1] ?? `${overtaken!.error!.code} ${overtaken!.status}`}`,
        );
        t.is(unrelated!.status, 'completed');
      });
      t.is(problem, null);
    }
    t.deepEqual([...outcomes].sort(), ['RINGLET_NODE_STOPPED failed', 'old']);
  },
);

test.serial("close() in the host's process starts no callback while it hands over", async (t) => {
  const problem = await playOnHost({}, async ({ deployment }) => {
    const [own] = [...deployment.applications][0]!.callers;
    await own!.enter();
    const map = own!.map<number>();
    await map.set('other', 1);
    let runCount = 0;
    const update = own!.endOf(map.update('uncached', () => ++runCount));
    own!.close();
    t.like(await update, { status: 'failed', error: { code: 'RINGLET_CLOSED' } });
    t.is(runCount, 0);
  });
  t.is(problem, null);
});

test.serial('a thread that has been ended starts no node', async (t) => {
  const problem = await playOnHost({}, async ({ deployment, time }) => {
    await deployment.inHost(async (host) => {
      await host.killNode(nodeAddress(0));
      host.restartNode(nodeAddress(0)).catch(() => {});
      // The call that starts the node is now on its way to the thread.
      await time.sleep(0);
      await host.terminateThread(0);
    });
    await time.sleep(1000);
    t.is(deployment.upNodes.length, 3);
  });
  t.is(problem, null);
});
