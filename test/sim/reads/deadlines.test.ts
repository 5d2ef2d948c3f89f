/** Tests that timeouts, aborts and a close end a read, however many requests it takes. */
import test from 'ava';
import { eachRound, keysUpTo, ReadFixture } from '../../helpers/cluster/read-fixture.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const keys = keysUpTo(12);

const reads: Record<string, (on: ReadFixture, options: object) => Promise<unknown>> = {
  getMany: ({ bucket }, options) => bucket.getMany(keys, options),
  page: ({ bucket }, options) => listOf(bucket.entries({ limit: keys.length, ...options })),
};

for (const [name, read] of Object.entries(reads)) {
  for (const [cause, code, durationMsMax] of [
    ['the timeout', /^RINGLET_TIMEOUT$/, 1050],
    ['an abort', /^RINGLET_ABORTED$/, 50],
    ['a close', name === 'page' ? /^RINGLET_(INTERRUPTED|CLOSED)$/ : /^RINGLET_INTERRUPTED$/, 50],
  ] as const) {
    test(`${cause} ends a ${name} whose nodes become unresponsive`, async (t) => {
      for (const inject of eachRound()) {
        const fixture = await ReadFixture.open();
        const { world } = fixture;
        await fixture.fill(keys);
        const controller = new AbortController();
        let isInjected = false;
        inject(fixture, () => {
          isInjected = true;
          for (const node of fixture.nodes) world.pause(node);
        });
        const beganMs = world.nowMs;
        const outcome = read(fixture, { timeoutMs: 1000, signal: controller.signal }).then(
          () => 'succeeded',
          (error) => error.code,
        );
        await fixture.cluster.run(1);
        if (cause === 'an abort') controller.abort();
        if (cause === 'a close') world.clients[0]!.close();
        t.regex(await fixture.settle(outcome), isInjected ? code : /succeeded/);
        t.true(world.nowMs - beganMs <= durationMsMax, `${world.nowMs - beganMs} ms`);
      }
    });
  }
}

test('an abort or a close fails a getMany that has just started on healthy nodes', async (t) => {
  const fixture = await ReadFixture.open();
  const controller = new AbortController();
  const aborted = fixture.bucket.getMany(keys, { signal: controller.signal });
  controller.abort();
  t.is((await fixture.errorOf(aborted)).code, 'RINGLET_ABORTED');
  const interrupted = fixture.bucket.getMany(keys);
  fixture.world.clients[0]!.close();
  t.is((await fixture.errorOf(interrupted)).code, 'RINGLET_INTERRUPTED');
});

test('a page keeps its deadline if it learns late that the nodes have lost data', async (t) => {
  const fixture = await ReadFixture.open({ readsDirectly: false });
  const { cluster, world, bucket, nodes } = fixture;
  const { partition, key } = fixture.locate('k');
  for (const node of nodes) {
    world.node(node).metadata.gaps.addKey(partition, key, null);
    world.pause(node);
  }
  await cluster.network.setDefault({ latencyMs: 350 });
  const beganMs = cluster.nowMs;
  const failed = t.throwsAsync(listOf(bucket.keys({ timeoutMs: 1000 })));
  await cluster.run(750);
  for (const node of nodes) world.resume(node);
  const { requests } = await fixture.measure(() => failed);
  t.true(requests.length >= 8, 'the page was retried for each partition');
  t.true(cluster.nowMs - beganMs <= 1020, `${cluster.nowMs - beganMs} ms`);
});
