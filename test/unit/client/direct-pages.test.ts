/**
 * Tests the rules of direct pages that the results of reads do not
 * reveal. The guarantees of pages are tested in `test/sim/reads/`.
 */
import test from 'ava';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import { a, c, nodesOn } from '../../helpers/cluster/on-disks.ts';
import { keysUpTo, ReadFixture } from '../../helpers/cluster/read-fixture.ts';
import type { FixtureOptions } from '../../helpers/cluster/virtual-fixture.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const keys = keysUpTo(3);

async function open(options: Partial<FixtureOptions> = {}) {
  const fixture = await ReadFixture.open(options);
  await fixture.fill(keys);
  const page = async (r: number) => {
    const read = () => listOf(fixture.bucket.keys({ limit: 3, r }));
    const { result, requests } = await fixture.measure(read);
    const isDirect = requests.every(({ message }) => message.kind === MessageKind.NodeRead);
    return { keys: result, isDirect, requestCount: requests.length };
  };
  return { fixture, world: fixture.world, client: fixture.world.clients[0]!, page };
}

/** Opens a cluster whose client shares no memory with the nodes, as in another process. */
async function openWithoutGate() {
  const opened = await open();
  opened.client.moveTo(opened.client.address, null);
  return opened;
}

test('nodes return no direct page to a client with an outdated ring', async (t) => {
  const { fixture, page } = await openWithoutGate();
  fixture.join(['d']);
  t.like(await page(2), { keys, isDirect: false });
});

test('a client in another process reads directly, unless links have faults that it does not know yet', async (t) => {
  const { fixture, client, page } = await openWithoutGate();
  const countGets = async () =>
    (await fixture.measure(() => fixture.bucket.getMany(keys))).singleGetCount;
  t.like(await page(2), { keys, isDirect: true });
  t.is(await countGets(), 0);
  client.onNetworkCommands = () => {};
  await fixture.cluster.network.setDefault({ latencyMs: 5 });
  t.like(await page(2), { keys, isDirect: false });
  t.is(await countGets(), keys.length);
});

for (const reverse of [false, true]) {
  test(`a long scan returns to the replica nodes after a fault has ended (reverse: ${reverse})`, async (t) => {
    const { fixture } = await open();
    const all = keysUpTo(100);
    await fixture.fill(all.slice(keys.length), 20_000);
    await fixture.cluster.network.setDefault({ latencyMs: 1 });
    const scan = fixture.bucket.entries({ reverse });
    const first = await fixture.settle(scan.next());
    await fixture.cluster.network.heal();
    const { result, requests } = await fixture.measure(() => listOf(scan));
    t.deepEqual(
      [first.value!, ...result].map(([key]) => key),
      reverse ? all.toReversed() : all,
    );
    t.is(requests.at(-1)!.message.kind, MessageKind.NodeRead);
  });
}

test('with two disks, a page is direct only if it reads replicas on both', async (t) => {
  const { fixture, world, page } = await open({ nodes: nodesOn('xyx') });
  t.like(await page(2), { keys, isDirect: true });
  t.like(await page(1), { keys, isDirect: false });
  for (const node of [a, c]) world.crash(node);
  await fixture.cluster.run(100);
  t.like(await page(2), { keys, isDirect: false });
});

test('an idle client scans few nodes, and a busy client spreads its scans', async (t) => {
  const { fixture, page } = await open({ threads: 3 });
  t.like(await page(2), { requestCount: 2 });
  const write = fixture.bucket.put('z', 'v');
  t.like(await page(2), { requestCount: 3 });
  await fixture.settle(write);
});
