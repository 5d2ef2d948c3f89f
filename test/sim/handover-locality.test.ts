/** Tests that the handovers after a ring change verify their values in one pass over each receiver. */
import test from 'ava';
import type { ActorAddress, RecordKey } from '../../lib/core/base/address.ts';
import { MessageKind } from '../../lib/core/protocol/messages.ts';
import type { ChangeRequest } from '../../lib/core/ring/ring-change.ts';
import { VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';

const KEY_COUNT = 1200;

interface ValueCheck {
  readonly source: ActorAddress;
  readonly target: ActorAddress;
  readonly key: RecordKey;
}

const changes: Record<'join' | 'leave', (fixture: VirtualFixture) => ChangeRequest> = {
  join: ({ world }) => ({
    type: 'join',
    member: { address: world.addNode('f'), id: 'f', weight: 1, rack: null },
  }),
  leave: ({ nodes }) => ({ type: 'leave', address: nodes[0]! }),
};

async function openLoaded(): Promise<VirtualFixture> {
  const fixture = new VirtualFixture({ seed: 1, nodes: 5, limits: { syncCountMax: 2 } });
  const puts = Array.from({ length: KEY_COUNT }, (_, index) =>
    fixture.bucket.put(`k${index}`, 'v'),
  );
  await fixture.settle(Promise.all(puts));
  await fixture.cluster.run(1000);
  return fixture;
}

/** Completes a ring change, and returns its requests to verify a value, oldest first. */
async function checksOf(fixture: VirtualFixture, request: ChangeRequest): Promise<ValueCheck[]> {
  const options = { timeoutMs: 60_000, signal: null };
  await fixture.settle(fixture.world.clients[0]!.changeRing([{ id: 1, request }], options));
  await fixture.cluster.run(20_000);
  return fixture.sent.flatMap(({ source, target, message }) =>
    message.kind === MessageKind.TransferOffer
      ? message.keys
          .filter((_, index) => message.checks[index] === 'value')
          .map((key) => ({ source, target, key }))
      : [],
  );
}

for (const type of ['join', 'leave'] as const) {
  test(`after a ${type}, each value is verified by a node that has just received it`, async (t) => {
    const fixture = await openLoaded();
    const checks = await checksOf(fixture, changes[type](fixture));
    const received = new Set(
      fixture.sent.flatMap(({ target, message }) =>
        message.kind === MessageKind.TransferReadReply
          ? message.page.keys.map((key) => `${target} ${key}`)
          : [],
      ),
    );
    t.true(checks.length > KEY_COUNT / 3);
    t.is(checks.filter(({ target, key }) => !received.has(`${target} ${key}`)).length, 0);
  });
}

test('the handovers to a new node stay at nearby keys although one sender is slower', async (t) => {
  const fixture = await openLoaded();
  const join = changes.join(fixture);
  const link = { source: fixture.nodes[0]!, target: fixture.nodes.at(-1)! };
  fixture.world.applyNetwork({ type: 'set-link', ...link, settings: { latencyMs: 12 } });
  const checks = await checksOf(fixture, join);
  const sorted = checks.map(({ key }) => key).sort();
  // The senders start at different times, so only the second half is judged.
  const ranks = checks.slice(checks.length / 2).map(({ key }) => sorted.indexOf(key));
  const lagMax = Math.max(
    ...ranks.map((rank, index) => Math.max(...ranks.slice(0, index + 1)) - rank),
  );
  t.is(new Set(checks.map(({ source }) => source)).size, 5);
  t.true(lagMax < checks.length / 6, `a sender lagged by ${lagMax} of ${checks.length} keys`);
});
