/**
 * Tests partition transfers to a new replica node over links that lose, duplicate, delay and
 * reorder messages.
 */
import test from 'ava';
import { READ_COUNT_MAX, Transfers } from '../../../actors/ring/transfer.ts';
import {
  type ActorAddress,
  nodeAddress,
  type PartitionId,
  type RecordKey,
} from '../../../lib/core/base/address.ts';
import { createHashSeed } from '../../../lib/core/base/hash.ts';
import { siblingCount } from '../../../lib/core/clock/version-set.ts';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import { createRing, reviseRing } from '../../../lib/core/ring/ring.ts';
import { RingCache } from '../../../lib/core/ring/ring-cache.ts';
import { RingView } from '../../../lib/core/ring/ring-view.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import type { TransferState } from '../../../lib/core/runtime/transfer.ts';
import { keyOf, recordOf } from '../../helpers/protocol/copies.ts';
import { type Envelope, type Faults, LinkedMachines } from '../../helpers/protocol/machines.ts';
import { ReplicaMachine } from '../../helpers/protocol/replica-fixture.ts';
import { equalMembers } from '../../helpers/protocol/ring-members.ts';

const NODE_COUNT = 4;
const NEW_OWNER = nodeAddress(3);
const partitionCount = 16;
const settled = createRing({
  members: equalMembers(NODE_COUNT - 1),
  partitionCount,
  replicationFactor: 3,
  hashSeed: createHashSeed(1),
});
const planned = reviseRing(settled, equalMembers(NODE_COUNT));
const view = { settled, planned, isReading: false, removed: new Set<ActorAddress>() };
const partitions = Array.from({ length: partitionCount }, (_, index) => index as PartitionId);
const names = Array.from({ length: 50 }, (_, index) => `k${String(index).padStart(2, '0')}`);

type TestNode = ReplicaMachine & { readonly transfers: Transfers };

class TransferFixture extends LinkedMachines<TestNode> {
  readonly nodes: readonly TestNode[];
  readonly newPartitions = partitions.filter((partition) => {
    const isNew = this.ring.isNewOwner(partition, NEW_OWNER);
    return isNew && this.ring.firstFactor(partition, NEW_OWNER) <= 3;
  });
  readonly behind = new Set<ActorAddress>();

  constructor(faults: Faults = {}) {
    super(new RingView(view, new RingCache()), 1, faults);
    this.nodes = Array.from({ length: NODE_COUNT }, (_, index) => this.open(nodeAddress(index)));
    for (const partition of partitions) {
      for (const owner of this.ring.readers(partition, 3)) {
        for (const name of names) this.put(owner, partition, name, 1);
      }
    }
    this.after(0, () => this.tick());
  }

  private tick(): void {
    this.turn(NEW_OWNER, (context) => this.owner.transfers.tick(context));
    this.after(10, () => this.tick());
  }

  get owner(): TestNode {
    return this.nodes[NEW_OWNER]!;
  }

  node(address: number): TestNode {
    return this.nodes[address]!;
  }

  private open(self: ActorAddress): TestNode {
    const machine = new ReplicaMachine(this.machineOptions(self));
    const transfers = new Transfers({
      ...this.partOptions(machine),
      metadata: { isBehind: () => this.behind.has(self) },
      trees: { isComplete: () => false, factorsOf: () => [], markCorrupt: () => true },
      peers: { healthOf: (peer) => (this.down.has(peer) ? 'down' : 'up') },
      limits: { mailboxBytesMax: 2048 },
      splitCountMin: 1,
    });
    return Object.assign(machine, { transfers });
  }

  /** Writes a record directly to the store, bypassing the protocol. */
  put(node: ActorAddress, partition: PartitionId, name: string, writer: number): void {
    const { store } = this.nodes[node]!.parts;
    store.put(partition, keyOf(name), recordOf(writer, name.padEnd(20, '.')));
  }

  has(partition: PartitionId, key: RecordKey): boolean {
    return this.owner.parts.store.get(partition, key) !== null;
  }

  /** Records that the new owner lacks. */
  get missingCount(): number {
    return this.newPartitions
      .flatMap((partition) => names.map((name) => this.has(partition, keyOf(name))))
      .filter((isThere) => !isThere).length;
  }

  get states(): TransferState[] {
    return [...new Set(this.owner.transfers.list().map(({ state }) => state))];
  }

  protected receive(
    context: Context,
    { transfers }: TestNode,
    { source, message }: Envelope,
  ): void {
    if (message.kind === MessageKind.TransferRead) {
      transfers.onTransferRead(context, source, message);
    } else if (message.kind === MessageKind.TransferReadReply) {
      transfers.onTransferReadReply(context, source, message);
    } else {
      throw new Error('none of their business');
    }
  }

  /** The owners that were asked for records of a partition, in order. */
  sources(partition: PartitionId): ActorAddress[] {
    return this.sent
      .filter(({ message }) => {
        return message.kind === MessageKind.TransferRead && message.partitions.includes(partition);
      })
      .map(({ target }) => target);
  }
}

function begin(faults: Faults = {}): TransferFixture {
  const fixture = new TransferFixture(faults);
  fixture.owner.transfers.fill(fixture.newPartitions);
  return fixture;
}

const links: Readonly<Record<string, Faults>> = {
  healthy: {},
  'duplicating and reordering': { repetition: 0.5, delayMs: 50 },
  lossy: { loss: 0.2, repetition: 0.2, delayMs: 20 },
  'slow enough to cause timeouts': { delayMs: 1500 },
};

for (const [name, faults] of Object.entries(links)) {
  test(`rebalancing transfers every record exactly once over links that are ${name}`, (t) => {
    const fixture = begin(faults);
    t.true(fixture.newPartitions.length >= 4);
    t.true(fixture.missingCount > 0);
    fixture.run(90_000);
    t.is(fixture.missingCount, 0);
    t.deepEqual(fixture.states, ['filled']);
    t.true(fixture.owner.transfers.isIdle);
    const { transferRecordCount } = fixture.owner.transfers.counters;
    t.is(
      transferRecordCount,
      names.length * fixture.newPartitions.length,
      'each record is transferred once',
    );
  });
}

test('rebalancing limits the number and size of batches in flight', (t) => {
  const fixture = begin({ loss: 1 });
  fixture.run(1000);
  t.is(fixture.sent.length, READ_COUNT_MAX);
  fixture.faults = {};
  fixture.run(10_000);
  const sizes = fixture.sent.flatMap(({ message }) =>
    message.kind === MessageKind.TransferReadReply ? [message.page.keys.length] : [],
  );
  t.true(Math.max(...sizes) < names.length / 2);
});

test('rebalancing: partitions share their requests, and advance through the keys together', (t) => {
  const fixture = begin({ delayMs: 200 });
  let leadMax = 0;
  for (let step = 0; step < 1000; step++) {
    fixture.run(20);
    const counts = fixture.owner.transfers.list().map(({ recordCount }) => recordCount);
    leadMax = Math.max(leadMax, Math.max(...counts) - Math.min(...counts));
  }
  t.is(fixture.missingCount, 0);
  const passes = fixture.sent.filter(
    ({ message }) => message.kind === MessageKind.TransferRead && message.after === null,
  );
  t.is(passes.length, READ_COUNT_MAX);
  t.true(leadMax <= 6, `a partition led by ${leadMax} records, which is more than two batches`);
});

test('rebalancing: a transfer that is paused in flight takes nothing from the shared batch', (t) => {
  const fixture = begin({ delayMs: 200 });
  const { transfers } = fixture.owner;
  fixture.run(1);
  const { partition, recordCount } = transfers.list().find(({ state }) => state === 'reading')!;
  transfers.control(partition, 'pause');
  fixture.run(20_000);
  t.is(fixture.missingCount, names.length - recordCount);
  transfers.control(partition, 'resume');
  fixture.run(20_000);
  t.is(fixture.missingCount, 0);
  t.true(transfers.list().every((status) => status.recordCount === names.length));
});

test('rebalancing: a transfer resumes from another replica if its source is down or lagging', (t) => {
  for (const kind of ['down', 'behind'] as const) {
    const fixture = begin();
    fixture.run(11);
    const [partition] = fixture.newPartitions;
    const [source] = fixture.sources(partition!);
    fixture[kind].add(source!);
    fixture.run(10_000);
    t.is(fixture.missingCount, 0);
    t.not(fixture.sources(partition!).at(-1), source);
    const { transferRecordCount } = fixture.owner.transfers.counters;
    t.is(transferRecordCount, names.length * fixture.newPartitions.length);
  }
});

test('rebalancing: transfers stay idle while all sources are down, and then resume', (t) => {
  const fixture = begin();
  for (const node of [0, 1, 2]) fixture.down.add(nodeAddress(node));
  fixture.run(5000);
  t.is(fixture.sent.length, 0);
  t.true(fixture.owner.transfers.isIdle);
  fixture.down.clear();
  fixture.run(5000);
  t.is(fixture.missingCount, 0);
});

test('rebalancing: transferred records are merged with concurrent writes on the new node', (t) => {
  const fixture = begin();
  const [partition] = fixture.newPartitions;
  fixture.put(NEW_OWNER, partition!, 'k07', 9);
  fixture.run(5000);
  t.is(siblingCount(fixture.owner.record(partition!, keyOf('k07'))!), 2);
  t.is(fixture.missingCount, 0);
});

test('rebalancing: a batch from an older tombstone GC epoch is rejected and requested again', (t) => {
  const fixture = begin({ delayMs: 100 });
  fixture.run(20);
  const { parts, context, transfers } = fixture.owner;
  for (const partition of fixture.newPartitions) {
    parts.replica.observeEpoch(context, partition, 5);
  }
  fixture.run(20_000);
  t.is(fixture.missingCount, 0);
  t.true(transfers.counters.transferFailedCount > 0);
  const [partition] = fixture.newPartitions;
  const [source] = fixture.sources(partition!);
  t.is(fixture.node(source!).parts.replica.epochOf(partition!), 5);
});

test('rebalancing: a transfer resumes once a full disk has space again', (t) => {
  const fixture = begin();
  fixture.owner.isFull = true;
  fixture.run(1000);
  t.false(fixture.states.includes('filled'));
  fixture.owner.isFull = false;
  fixture.run(5000);
  t.is(fixture.missingCount, 0);
});

test('rebalancing: a transfer can be paused, resumed, switched to another source and canceled', (t) => {
  const fixture = begin();
  const { transfers } = fixture.owner;
  const [partition] = fixture.newPartitions;
  const statusOf = () => transfers.list().find((status) => status.partition === partition)!;
  fixture.run(11);
  t.true(transfers.control(partition!, 'pause'));
  fixture.run(5000);
  t.is(statusOf().state, 'paused');
  t.true(transfers.isFilling(partition!));
  t.true(transfers.isIdle);
  const { source } = statusOf();
  t.true(transfers.control(partition!, 'switch'));
  t.is(statusOf().state, 'paused');
  t.true(transfers.control(partition!, 'resume'));
  fixture.run(12);
  t.not(statusOf().source, source);
  t.true(transfers.control(partition!, 'cancel'));
  t.is(statusOf().state, 'canceled');
  t.false(transfers.isFilling(partition!));
  t.false(transfers.control(partition!, 'resume'));
  fixture.run(5000);
  t.true(fixture.missingCount > 0);
  t.deepEqual(new Set(fixture.states), new Set(['canceled', 'filled'] as const));
});

test('rebalancing: completed transfers survive a plan update and are cleared when the ring change finishes', (t) => {
  const fixture = begin();
  fixture.run(5000);
  const { transfers } = fixture.owner;
  const sentCount = fixture.sent.length;
  fixture.ring.update({ ...view });
  transfers.onRingChanged();
  transfers.fill(fixture.newPartitions);
  fixture.run(1000);
  t.is(fixture.sent.length, sentCount);
  fixture.ring.update({ ...view, settled: planned, planned: null });
  transfers.onRingChanged();
  t.deepEqual(transfers.list(), []);
});
