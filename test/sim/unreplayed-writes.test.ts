/** Tests crash recovery while a partition that an intent writes to is unavailable. */
import test from 'ava';
import { preferenceList } from '../../lib/core/ring/preference-lists.ts';
import { InDoubtFixture } from '../helpers/cluster/in-doubt-fixture.ts';
import { listOf } from '../helpers/runner/list-of.ts';

const NEVER_MS = 1e9;

/** The item `lost` has no majority while the nodes `down` are stopped. The items `kept` and the intents have one. */
class Fixture extends InDoubtFixture {
  readonly down: string[];
  readonly lost: string;
  readonly kept: string[];

  constructor() {
    super({ nodes: 5, partitions: 16, requestTimeoutMs: 2000 });
    const { world, nodeIds } = this.cluster;
    const replicasOf = (partition: typeof this.metadataPartition) =>
      preferenceList(world.ring, partition, 3).map((address) => nodeIds[address]!);
    this.down = nodeIds.filter((id) => !replicasOf(this.metadataPartition).includes(id));
    const keys = Array.from({ length: 50 }, (_, at) => `k${at}`);
    const isLost = (key: string) =>
      this.down.every((id) => replicasOf(this.locate(key).partition).includes(id));
    this.lost = keys.find(isLost)!;
    this.kept = keys.filter((key) => !isLost(key)).slice(0, 3);
  }

  commit(keys: readonly string[], value: number): Promise<unknown> {
    const items = keys.map((key) => [this.map, key] as const);
    return this.cluster.settle(this.cluster.transaction(items, () => keys.map(() => value)));
  }

  /** Sets `lost` and another item to 1, and then to 2 in a transaction that a crash keeps from storing `lost`. */
  async crashAfterCommit(): Promise<void> {
    const keys = [this.lost, this.kept[0]!];
    for (const key of keys) await this.cluster.settle(this.map.set(key, 1));
    const { recordKey } = this.locate(this.lost);
    this.process.delays.request = (key) => (key === recordKey ? NEVER_MS : 0);
    await this.commit(keys, 2);
    this.restartProcess();
  }

  inject(fault: 'kill' | 'pause' | 'restart' | 'resume'): void {
    for (const id of this.down) this.cluster.node(id)[fault]();
  }
}

for (const [fault, end] of [
  ['kill', 'restart'],
  ['pause', 'resume'],
] as const) {
  test(`an unreplayed write blocks only the reads of its own keys (${fault})`, async (t) => {
    const fixture = new Fixture();
    const { cluster, lost, kept } = fixture;
    await fixture.crashAfterCommit();
    fixture.inject(fault);
    t.is(await fixture.get(kept[0]!), 2);
    await fixture.commit(kept.slice(1), 3);
    await t.throwsAsync(fixture.get(lost), { name: 'RingletError' });
    // The replay stays behind the read.
    const { recordKey } = fixture.locate(lost);
    fixture.process.delays.request = (key) => (key === recordKey ? 500 : 0);
    fixture.inject(end);
    t.is(await fixture.get(lost), 2);
    t.is(await cluster.settle(fixture.map.count()), 4);
  });
}

test('reads show an unreplayed write that a full disk keeps from being stored', async (t) => {
  const fixture = new Fixture();
  const { cluster, lost, kept } = fixture;
  await fixture.crashAfterCommit();
  fixture.inject('kill');
  t.is(await fixture.get(kept[0]!), 2);
  for (const id of fixture.down) cluster.node(id).fillDisk(true);
  fixture.inject('restart');
  await cluster.run(5000);
  t.is(await fixture.get(lost), 2);
  t.deepEqual(await cluster.settle(listOf(fixture.map.values())), [2, 2]);
});

test('an unreplayed write survives a second crash', async (t) => {
  const fixture = new Fixture();
  await fixture.crashAfterCommit();
  fixture.inject('kill');
  await fixture.commit(fixture.kept.slice(1), 3);
  await fixture.cluster.run(1000);
  fixture.restartProcess();
  fixture.inject('restart');
  t.is(await fixture.get(fixture.lost), 2);
});

test('an unreplayed write does not hide a later write of its key', async (t) => {
  const fixture = new Fixture();
  const { cluster, lost, kept } = fixture;
  await fixture.commit([lost, kept[0]!], 1);
  await cluster.settle(fixture.map.delete(lost));
  fixture.restartProcess();
  fixture.inject('kill');
  t.is(await fixture.get(kept[0]!), 1);
  fixture.inject('restart');
  t.is(await fixture.get(lost), undefined);
  await cluster.run(10_000);
  t.deepEqual(await fixture.keys(), [kept[0]]);
});
