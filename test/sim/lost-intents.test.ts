/** Tests that the loss of an intent, which can be the only copy of an acknowledged commit, is reported. */
import test, { type ExecutionContext } from 'ava';
import {
  type ActorAddress,
  INDEXED_PREFIX,
  INTENT_PREFIX,
  keyAfter,
  type RecordKey,
  SEQUENCE_KEY,
} from '../../lib/core/base/address.ts';
import type { RingletError } from '../../lib/core/errors.ts';
import type { UnreadableRange } from '../../lib/simulator/shared/disk/salvage.ts';
import { json } from '../../lib/simulator.ts';
import { InDoubtFixture } from '../helpers/cluster/in-doubt-fixture.ts';
import { listOf } from '../helpers/runner/list-of.ts';
import { rotRecord } from '../helpers/store/rot-record.ts';

const [A, B, C] = [0, 1, 2] as [ActorAddress, ActorAddress, ActorAddress];
const FIRST_INTENT = `${INTENT_PREFIX}0` as RecordKey;
const LOST = { code: 'RINGLET_RECORD_CORRUPT', message: /latest commits of any map/ };
const HEAL_MS = 20_000;
const NEVER_MS = 1e9;

class Fixture extends InDoubtFixture {
  /** Sets the items `x` and `y` to 1, and then to 2 in a transaction that never stores `y`. */
  async crashAfterCommit(): Promise<this> {
    const { cluster } = this;
    for (const key of ['x', 'y']) await cluster.settle(this.map.set(key, 1));
    const { recordKey } = this.locate('y');
    this.process.delays.request = (key) => (key === recordKey ? NEVER_MS : 0);
    await this.commit(2);
    await cluster.run(1000);
    this.stop();
    return this;
  }

  commit(value: number): Promise<unknown> {
    const { cluster, map } = this;
    return cluster.settle(
      cluster.transaction(
        [
          [map, 'x'],
          [map, 'y'],
        ],
        () => [value, value],
      ),
    );
  }

  async getBoth(): Promise<unknown[]> {
    return [await this.get('x'), await this.get('y')];
  }

  /** Shuts the process down as `cluster.close()` does. */
  async close(): Promise<void> {
    await this.cluster.settle(Promise.resolve(this.process.items.close()));
  }

  /** Replaces a range of the intents' partition with gaps. By default, that is the range of all intents. */
  salvage(nodes: readonly ActorAddress[], range: Partial<UnreadableRange> = {}): void {
    const { world } = this.cluster;
    const intents = { from: FIRST_INTENT, to: INDEXED_PREFIX as RecordKey };
    for (const node of nodes) world.crash(node);
    for (const node of nodes) {
      const partition = this.metadataPartition;
      world.disk(node).salvage([{ partition, ...intents, known: 'nothing', ...range }]);
      world.restart(node);
    }
  }

  corruptIntent(t: ExecutionContext, nodes: readonly ActorAddress[]): void {
    for (const node of nodes)
      t.true(rotRecord(this.cluster.world.disk(node), this.metadataPartition, FIRST_INTENT));
  }

  fillDisks(): void {
    for (const id of this.cluster.nodeIds) this.cluster.node(id).fillDisk(true);
  }

  async assertBlocked(t: ExecutionContext): Promise<void> {
    const { cluster, map } = this;
    const calls: (() => Promise<unknown>)[] = [
      () => map.get('y'),
      () => map.getMany(['x', 'y']),
      () => listOf(map.values()),
      () => map.count(),
      () => cluster.map('other').set('z', 1),
      () => map.update('y', (value = 0) => value + 1),
    ];
    for (const call of calls) {
      const error = await t.throwsAsync<RingletError>(cluster.settle(call()), LOST);
      t.true(error.definite);
      t.regex(error.message, /restore a backup, or run `ringlet recover`/);
    }
  }
}

const losses: Record<string, (t: ExecutionContext, fixture: Fixture) => void> = {
  'a corrupt intent': (t, fixture) => fixture.corruptIntent(t, [A, B, C]),
  'a gap over the intents': (_, fixture) => fixture.salvage([A, B]),
  'a gap with the fingerprints of intents': (_, fixture) =>
    fixture.salvage([A, B, C], { known: 'fingerprints' }),
};

for (const [name, lose] of Object.entries(losses)) {
  test(`${name} fails all map calls after a crash, also in later processes`, async (t) => {
    const fixture = await new Fixture().crashAfterCommit();
    lose(t, fixture);
    fixture.start();
    await fixture.assertBlocked(t);
    await fixture.cluster.run(HEAL_MS);
    await fixture.close();
    fixture.start();
    await fixture.assertBlocked(t);
    fixture.restartProcess();
    await fixture.assertBlocked(t);
  });

  test(`${name} fails reads on a full disk`, async (t) => {
    const fixture = await new Fixture().crashAfterCommit();
    lose(t, fixture);
    await fixture.cluster.run(1000);
    fixture.fillDisks();
    fixture.start();
    await t.throwsAsync(fixture.get('y'), LOST);
    await t.throwsAsync(fixture.keys(), LOST);
  });

  test(`${name} leaves buckets and single copies readable`, async (t) => {
    const fixture = await new Fixture().crashAfterCommit();
    lose(t, fixture);
    fixture.start();
    const { cluster, map } = fixture;
    await t.throwsAsync(fixture.get('y'), LOST);
    const bucket = cluster.bucket('b', { codec: json() });
    await cluster.settle(bucket.set('k', 1));
    t.deepEqual((await cluster.settle(bucket.get('k'))).siblings, [1]);
    t.is(await cluster.settle(map.get('y', { copy: 'any' })), 1);
    t.deepEqual(await cluster.settle(listOf(map.values({ copy: 'any' }))), [2, 1]);
  });

  test(`${name} is harmless after a clean shutdown`, async (t) => {
    const fixture = new Fixture();
    await fixture.commit(2);
    await fixture.close();
    lose(t, fixture);
    fixture.start();
    t.deepEqual(await fixture.getBoth(), [2, 2]);
    await fixture.commit(3);
    t.deepEqual(await fixture.getBoth(), [3, 3]);
  });
}

test('an intent that was overwritten after its harmless loss does not fail a later recovery', async (t) => {
  const fixture = new Fixture();
  await fixture.commit(2);
  await fixture.close();
  fixture.corruptIntent(t, [A, B, C]);
  fixture.start();
  await fixture.get('x');
  fixture.restartProcess();
  t.deepEqual(await fixture.getBoth(), [2, 2]);
});

test('a gap that ends before the first intent does not fail recovery', async (t) => {
  const fixture = await new Fixture().crashAfterCommit();
  fixture.salvage([A, B, C], { from: SEQUENCE_KEY, to: FIRST_INTENT });
  fixture.start();
  t.deepEqual(await fixture.getBoth(), [2, 2]);
});

test('recovery replays an intent that a minority has lost, also on a full disk', async (t) => {
  const fixture = await new Fixture().crashAfterCommit();
  fixture.corruptIntent(t, [A]);
  fixture.fillDisks();
  fixture.start();
  t.deepEqual(await fixture.cluster.settle(listOf(fixture.map.values())), [2, 2]);
  await fixture.heal();
  t.deepEqual(await fixture.getBoth(), [2, 2]);
});

test('recovery succeeds once the node with the intact intent returns', async (t) => {
  const fixture = await new Fixture().crashAfterCommit();
  const { cluster } = fixture;
  cluster.world.crash(C);
  fixture.salvage([A, B], { to: keyAfter(FIRST_INTENT), known: 'versions' });
  fixture.start();
  await t.throwsAsync(fixture.get('y'), { code: 'RINGLET_UNAVAILABLE' });
  cluster.world.restart(C);
  await cluster.run(HEAL_MS);
  t.deepEqual(await fixture.getBoth(), [2, 2]);
});

test('a wiped node does not hide that its peer has lost the intents', async (t) => {
  const fixture = new Fixture();
  const { cluster } = fixture;
  await fixture.get('x');
  cluster.world.crash(C);
  await fixture.crashAfterCommit();
  fixture.salvage([A]);
  cluster.world.crash(B);
  cluster.world.disk(B).wipe();
  for (const node of [B, C]) cluster.world.restart(node);
  await cluster.run(HEAL_MS);
  fixture.start();
  await fixture.assertBlocked(t);
});

test('a missing node cannot repair a corrupt item with its value from before the intent', async (t) => {
  const fixture = await new Fixture().crashAfterCommit();
  const { cluster } = fixture;
  const { partition, recordKey: from } = fixture.locate('y');
  cluster.world.crash(C);
  fixture.salvage([A, B], { partition, from, to: keyAfter(from), known: 'versions' });
  fixture.start();
  t.is(await fixture.get('x'), 2);
  await t.throwsAsync(fixture.get('y'));
  cluster.world.restart(C);
  await cluster.run(HEAL_MS);
  t.deepEqual(await fixture.getBoth(), [2, 2]);
});
