/** Tests how coordinated gets and scans restart when a replica node reports a newer ring. */

import type { RequestId } from '../../../lib/core/base/address.ts';
import { changeRing, MessageKind, rejectionOfReads } from '../../../lib/core/protocol/messages.ts';
import { rejectionOfScan } from '../../../lib/core/protocol/rejections.ts';
import { ReadFixture } from '../../helpers/cluster/read-fixture.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';

/** Opens three nodes on slow links, so that a test can act while replica requests are in flight. */
async function openSlow(): Promise<ReadFixture> {
  const fixture = await ReadFixture.open({ readsDirectly: false, hedgeAfterMs: 4000 });
  await fixture.fill(['k']);
  await fixture.cluster.network.setDefault({ latencyMs: 30 });
  fixture.forget();
  return fixture;
}

/**
 * Rejects the first replica request as outdated, and removes its target from the coordinator's ring.
 * @returns the status of the coordinator's response, or `null` if one more round trip brings none
 */
async function moveRing(
  fixture: ReadFixture,
  ringArrives: 'before' | 'after',
): Promise<string | null> {
  const { cluster, world } = fixture;
  // The replica request arrives after 30 ms, and its reply takes another 30 ms.
  await cluster.run(35);
  const { source, target, message } = [
    ...fixture.sentOf('ReplicaGet'),
    ...fixture.sentOf('ReplicaScan'),
  ][0]!;
  if (!('requestId' in message)) throw new Error('the request has no ID');
  const client = [...fixture.sentOf('ClientGet'), ...fixture.sentOf('ClientScan')][0]!.source;
  const rejectionOf = message.kind === MessageKind.ReplicaGet ? rejectionOfReads : rejectionOfScan;
  const reject = () =>
    world.inject({
      source: target,
      target: source,
      message: rejectionOf(message.requestId, 'moved'),
    });
  const change = () =>
    world.inject({
      source: client,
      target: source,
      message: changeRing({
        requestId: 0 as RequestId,
        timeoutMs: 1000,
        heard: null,
        changes: [{ id: 1, request: { type: 'remove', address: target } }],
      }),
    });
  for (const step of ringArrives === 'before' ? [change, reject] : [reject, change]) {
    step();
    await cluster.run(5);
  }
  await cluster.run(80);
  const reply = [...fixture.sentOf('ClientGetReply'), ...fixture.sentOf('ClientScanReply')].find(
    (sent) => sent.source === source,
  )?.message;
  return reply !== undefined && 'status' in reply ? reply.status : null;
}

for (const ringArrives of ['before', 'after'] as const) {
  test(`a get restarts if the new ring arrives ${ringArrives} the rejection`, async (t) => {
    const fixture = await openSlow();
    const read = fixture.bucket.get('absent');
    t.is(await moveRing(fixture, ringArrives), 'missing');
    await fixture.settle(read);
  });

  test(`a scan restarts if the new ring arrives ${ringArrives} the rejection`, async (t) => {
    const fixture = await openSlow();
    const keys = listOf(fixture.bucket.keys());
    t.is(await moveRing(fixture, ringArrives), 'read');
    t.deepEqual(await fixture.settle(keys), ['k']);
  });
}

test('a get misses its quorum if the new ring has fewer than PR replica nodes', async (t) => {
  const fixture = await openSlow();
  const read = Promise.allSettled([fixture.bucket.get('k', { r: 3, pr: 3 })]);
  t.is(await moveRing(fixture, 'after'), 'quorum-unmet');
  await fixture.settle(read);
});
