/** Forces the orders of events between processes that a random sweep rarely reaches, on the real host in virtual time. */
import test, { type ExecutionContext } from 'ava';
import { runSnapshot } from '../../lib/maps/api/transactions/run-snapshot.ts';
import { transact } from '../../lib/maps/api/transactions/transact.ts';
import type { Application, HostDeployment } from '../helpers/real-host/host-deployment.ts';
import type { HostProcess } from '../helpers/real-host/host-process.ts';
import { playOnHost } from '../helpers/real-host/run-host-seed.ts';

interface Processes {
  readonly deployment: HostDeployment;
  readonly host: Application;
  readonly client: Application;
  /** The process that takes over from the host. */
  readonly successor: Application;
}

async function play(t: ExecutionContext, steps: (processes: Processes) => Promise<void>) {
  const problem = await playOnHost({ processCount: 3 }, ({ deployment }) => {
    const [host, client, successor] = deployment.applications;
    return steps({ deployment, host: host!, client: client!, successor: successor! });
  });
  t.is(problem, null);
}

async function enter({ callers: [own] }: Application): Promise<HostProcess> {
  await own!.enter();
  return own!;
}

test.serial('a client that was paused during a failover does not read from its cache', (t) =>
  play(t, async ({ deployment, host, client, successor }) => {
    const map = (await enter(client)).map();
    await map.set('k', 'old');
    for (let count = 0; count < 4; count++) await map.get('k');
    const startMs = deployment.clock.nowMs;
    await map.get('k');
    t.is(deployment.clock.nowMs, startMs, 'the item is cached');

    await deployment.sleep(0);
    client.process.pause();
    // This call is due before the client learns that its socket has closed.
    const read = enter(client).then(() => map.get('k'));
    await deployment.sleep(0);
    deployment.kill(host);
    await deployment.sleep(1);
    await (await enter(successor)).map().set('k', 'new');
    await deployment.sleep(0);
    client.process.resume();
    t.is(await read, 'new');
  }),
);

test.serial('a host that was paused does not start a write that has long timed out', (t) =>
  play(t, async ({ deployment, host, client }) => {
    const own = await enter(client);
    const map = own.map();
    await map.set('k', 'old');
    host.process.pause();
    const { error } = await own.endOf(map.set('k', 'late', { timeoutMs: 50 }));
    t.is(error?.code, 'RINGLET_TIMEOUT');
    await deployment.sleep(5000);
    host.process.resume();
    await deployment.sleep(1000);
    t.is(await (await enter(host)).map().get('k'), 'old');
  }),
);

test.serial('a call at the moment of a failover follows those that have waited for it', (t) =>
  play(t, async ({ deployment, host, client }) => {
    const map = (await enter(client)).map();
    await map.set('k', 'old');
    await deployment.sleep(0);
    deployment.kill(host);
    await deployment.sleep(5);
    await enter(client);
    const first = map.set('k', 'first');
    const second = new Promise((resolve) =>
      client.cluster!.events.follow(({ type }) => {
        if (type === 'failover') resolve(map.set('k', 'second'));
      }),
    );
    await Promise.all([first, second]);
    t.is(await map.get('k'), 'second');
  }),
);

test.serial('a snapshot that a handover delays sees no later write of its client', (t) =>
  play(t, async ({ deployment, host, client }) => {
    const own = await enter(client);
    const map = own.map();
    await map.set('k', 'old');
    // The client stays connected to the closing host until this snapshot has ended.
    const short = runSnapshot(own.environment, async (view) => {
      await view.map(map).get('k');
      await deployment.clock.sleep(200);
    });
    await deployment.sleep(10);
    void deployment.close(host);
    await deployment.sleep(50);
    await enter(client);
    const delayed = runSnapshot(own.environment, (view) => view.map(map).get('k'));
    const [found] = await Promise.all([delayed, map.set('k', 'later'), short]);
    t.is(found, 'old');
  }),
);

test.serial(
  'a count that the next host repeats includes the writes in doubt that later reads see',
  async (t) => {
    for (let delayMs = 0; delayMs < 4; delayMs += 0.25) {
      await play(t, async ({ deployment, host, client }) => {
        const map = (await enter(client)).map();
        await map.set('old', 1);
        const own = await enter(host);
        const keys = ['a', 'b', 'c'];
        const items = keys.map((key) => [own.map(), key] as const);
        const write = own.endOf(transact(own.items, items, () => [1, 1, 1]));
        await deployment.sleep(delayMs);
        await enter(client);
        const counted = map.count();
        await deployment.sleep(0);
        deployment.kill(host);
        const [count] = await Promise.all([counted, write]);
        await enter(client);
        t.is(count, (await map.getMany(keys)).filter(Boolean).length + 1, `after ${delayMs} ms`);
      });
    }
  },
);

test.serial('a join that reaches the members after a failover is completed', async (t) => {
  let acceptedCount = 0;
  for (let delayMs = 0; delayMs < 6; delayMs += 0.5) {
    await play(t, async ({ deployment, host, client }) => {
      const own = await enter(client);
      const committed = own.endOf(client.cluster!.plan().join('added').commit());
      await deployment.sleep(delayMs);
      deployment.kill(host);
      await committed;
      await deployment.sleep(20_000);
      t.true(deployment.isRingSettled, `after ${delayMs} ms`);
      acceptedCount += deployment.ring.members.length - 3;
    });
  }
  t.true(acceptedCount > 0);
});

test.serial('a client notices that another process has replaced the key type of a map', (t) =>
  play(t, async ({ deployment, host, client }) => {
    const old = (await enter(client)).map({ keyType: 'number' } as object);
    await old.set(7 as never, 1);
    t.is(await old.get(8 as never), undefined);
    const pairs = (await enter(host)).map({ keyType: ['string', 'number'] } as object);
    await pairs.drop();
    await pairs.set(['ann', 7] as never, 1);
    // The first call that finds the remembered type outdated refreshes it in the background.
    await deployment.sleep(1000);
    await enter(client);
    await old.get(8 as never).catch(() => {});
    await deployment.clock.sleep(10);
    for (const call of [() => old.get(8 as never), () => old.delete(8 as never)])
      await t.throwsAsync<ErrorConstructor>(call, { code: 'RINGLET_SUSPICIOUS_CALL' });
  }),
);
