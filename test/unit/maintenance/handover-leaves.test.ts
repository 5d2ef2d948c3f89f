/** Tests that a handover offers fewer keys after it has compared Merkle leaves, and loses no record. */
import test from 'ava';
import { PartitionHandover } from '../../../actors/ring/partition-handover.ts';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import { copiesIn, keyOf, recordOf } from '../../helpers/protocol/copies.ts';
import type { Envelope } from '../../helpers/protocol/machines.ts';
import { SyncFixture, type SyncNode } from '../../helpers/protocol/sync-fixture.ts';

const P = 0 as PartitionId;
const keys = Array.from({ length: 30 }, (_, index) => keyOf(`k${10 + index}`));
const lastKey = keys.at(-1)!;
const newer = recordOf(1, 'newer', 3, recordOf(9, 'v'));

/** Three replica nodes and a former one have the same records. Records that are sent get lost. */
class HandoverFixture extends SyncFixture {
  readonly former = this.owners(P, 4)[3]!;
  private readonly handovers = this.nodes.map(
    (node) => new PartitionHandover(this.partOptions(node)),
  );

  constructor() {
    super({ seed: 1, nodeCount: 4, antiEntropyMs: 1e9, syncCountMax: 3 });
    for (const node of this.nodes) for (const key of keys) node.put(P, key, recordOf(9, 'v'));
    this.run(100);
  }

  /** Sends the next offer, and calls `inFlight` before any reply arrives. */
  offer(inFlight?: () => void): void {
    const { address } = this.former;
    this.turn(address, (context) => this.handovers[address]!.tick(context));
    inFlight?.();
    this.run(100);
    if (this.handovers[address]!.sent.size > 0) this.run(3000);
  }

  /** Continues for more than one pass, and returns the keys that the former replica node still has. */
  finish(): RecordKey[] {
    for (let count = 0; count < 12; count++) this.offer();
    return this.former.held().map(({ key }) => key);
  }

  protected override receive(context: Context, node: SyncNode, envelope: Envelope): void {
    const { source, message } = envelope;
    const handover = this.handovers[node.address]!;
    if (message.kind === MessageKind.TransferOffer)
      handover.onTransferOffer(context, source, message);
    else if (message.kind === MessageKind.TransferOfferReply)
      handover.onTransferOfferReply(context, source, message);
    else if (message.kind === MessageKind.SyncLeavesReply)
      handover.leaves.onSyncLeavesReply(source, message);
    else if (message.kind !== MessageKind.ReplicaPut) super.receive(context, node, envelope);
  }
}

test('handover: the keys of equal leaves are offered only to the first replica node', (t) => {
  const fixture = new HandoverFixture();
  t.deepEqual(fixture.finish(), []);
  const offers = fixture.sent.filter(({ message }) => message.kind === MessageKind.TransferOffer);
  const counts = fixture
    .owners(P)
    .map(({ address }) => offers.filter(({ target }) => target === address).length);
  t.deepEqual(counts, [10, 1, 1], 'only the first offer precedes the comparison');
});

test('handover: a record stays while any replica node lacks it', (t) => {
  const fixture = new HandoverFixture();
  fixture.owners(P)[2]!.remove(P, lastKey);
  t.deepEqual(fixture.finish(), [lastKey]);
});

test('handover: an old comparison does not confirm records that a replica node has since lost', (t) => {
  const fixture = new HandoverFixture();
  fixture.offer();
  for (const node of fixture.owners(P).slice(1)) node.remove(P, lastKey);
  fixture.run(3000);
  t.deepEqual(fixture.finish(), [lastKey]);
});

test('handover: a long pass renews its confirmations, although it has removed records', (t) => {
  const fixture = new HandoverFixture();
  fixture.offer();
  fixture.run(3000);
  t.deepEqual(fixture.finish(), []);
  const { address } = fixture.owners(P)[1]!;
  const offers = fixture.sent.filter(({ message }) => message.kind === MessageKind.TransferOffer);
  t.is(offers.filter(({ target }) => target === address).length, 2);
});

test('handover: leaves do not confirm a record that changed after their comparison', (t) => {
  const fixture = new HandoverFixture();
  const [first, ...others] = fixture.owners(P);
  fixture.offer();
  for (const node of [fixture.former, first!]) node.put(P, keys[3]!, newer);
  t.deepEqual(fixture.finish(), [keys[3]]);
  for (const { address } of others)
    t.true(
      fixture.sent.some(
        ({ target, message }) => target === address && copiesIn(message).length > 0,
      ),
    );
});

test('handover: a record stays if it changes while its offer is in flight', (t) => {
  const fixture = new HandoverFixture();
  fixture.offer(() => fixture.former.put(P, keys[0]!, newer));
  t.deepEqual(fixture.finish(), [keys[0]]);
});
