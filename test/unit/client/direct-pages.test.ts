/**
 * Tests the rules of direct pages (`lib/core/scan/direct-scan.ts`) that the results of reads do not
 * reveal. The guarantees of pages are tested in `test/sim/reads/`.
 */
import test from 'ava';
import type { RequestSettings } from '../../../lib/api/client/client.ts';
import { majorityOf } from '../../../lib/api/map/quorum.ts';
import type { PartitionId } from '../../../lib/core/base/address.ts';
import { EMPTY_VECTOR } from '../../../lib/core/clock/version-vector.ts';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import { a, b, c, nodesOn } from '../../helpers/cluster/on-disks.ts';
import { keysUpTo, ReadFixture } from '../../helpers/cluster/read-fixture.ts';
import type { FixtureOptions } from '../../helpers/cluster/virtual-fixture.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const keys = keysUpTo(3);

async function open(options: Partial<FixtureOptions> = {}) {
  const fixture = await ReadFixture.open(options);
  await fixture.fill(keys);
  const page = async (r: number) => {
    const read = () => listOf(fixture.bucket.keys({ limit: 3, r }));
    const { result, replies, peerRequests } = await fixture.measure(read);
    const isDirect = replies.some(
      ({ message }) => message.kind === MessageKind.ClientScanReply && message.direct !== null,
    );
    return { keys: result, isDirect, asksPeers: peerRequests.length > 0 };
  };
  return { fixture, world: fixture.world, client: fixture.world.clients[0]!, page };
}

test('a client does not merge pages from different GC epochs', async (t) => {
  const { fixture, world, page } = await open();
  world.node(a).replica.observeEpoch(world.cell(a), fixture.locate(keys[0]!).partition, 7);
  t.deepEqual(await page(3), { keys, isDirect: true, asksPeers: true });
});

test('nodes return no direct page to a client with an outdated ring', async (t) => {
  const { fixture, client, page } = await open();
  // The client has chosen the nodes just before the ring changes.
  client.directReaders = () => [a, b];
  fixture.join(['d']);
  t.like(await page(2), { keys, isDirect: false });
});

test('with two disks, a page is direct only if it reads replicas on both', async (t) => {
  const { fixture, world, page } = await open({ nodes: nodesOn('xyx') });
  t.like(await page(2), { keys, isDirect: true });
  t.like(await page(1), { keys, isDirect: false });
  for (const node of [a, c]) world.crash(node);
  await fixture.cluster.run(100);
  t.like(await page(2), { keys, isDirect: false });
});

test('an idle client scans few nodes, and a busy client spreads its scans', async (t) => {
  const { fixture, client } = await open();
  const settings = { replication: majorityOf({ n: 3 }), required: EMPTY_VECTOR } as RequestSettings;
  const partitions = Array.from({ length: 8 }, (_, id) => id as PartitionId);
  const readers = () => new Set(partitions.flatMap((id) => client.directReaders(id, settings)!));
  t.is(readers().size, 2);
  const write = fixture.bucket.put('k', 'v');
  t.is(readers().size, 3);
  await fixture.settle(write);
});
