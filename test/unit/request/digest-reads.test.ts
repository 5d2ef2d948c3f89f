/** Digest reads: which replicas return their records, and what happens if they differ. */
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { MessageKind, statusOfRead } from '../../../lib/core/protocol/messages.ts';
import { hasSeparateValue } from '../../../lib/simulator/shared/disk/separate-values.ts';
import { type FixtureOptions, VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';
import test from '../../helpers/runner/serial.ts';

const [a, b] = [nodeAddress(0), nodeAddress(1)];
const OLD = 'old'.repeat(100);
const NEW = 'new'.repeat(100);

/** Opens three nodes that store one key, whose value is stored apart from its key row. */
async function open(options: Partial<FixtureOptions> = {}): Promise<VirtualFixture> {
  for (let seed = 1; ; seed++) {
    const fixture = new VirtualFixture({ seed, nodes: 3, ...options });
    await fixture.putEverywhere('k', OLD);
    if (hasSeparateValue(fixture.locate('k').key, fixture.recordAt(a, 'k')!)) return fixture;
  }
}

/** Reads the key with R=3. Returns its value, followed by the sorted replies of the replicas. */
async function read(fixture: VirtualFixture, options: object = {}): Promise<unknown[]> {
  fixture.forget();
  const { value } = await fixture.settle(
    fixture.bucket.get('k', { coordinator: 'a', r: 3, ...options }),
  );
  await fixture.cluster.run(10);
  const replies = fixture.sent
    .flatMap(({ message }) => (message.kind === MessageKind.ReplicaGetReply ? message.answers : []))
    .map((answer) => `${statusOfRead(answer)}${answer.record === null ? '' : ' with record'}`);
  return [value, ...replies.sort()];
}

test('digest reads: replicas whose digest matches do not read their values', async (t) => {
  const fixture = await open();
  fixture.world.cell(b).store.get = () => t.fail('a value was read');
  t.deepEqual(await read(fixture), [OLD, 'found', 'found']);
  t.is(fixture.sentOf('ReplicaPut').length, 0);
});

for (const [role, stale, firstReply] of [
  ['coordinator', a, 'found with record'],
  ['replica', b, 'found'],
] as const) {
  test(`read repair: a digest read detects a stale ${role} in one round trip and updates it`, async (t) => {
    const fixture = await open();
    const { bucket, world } = fixture;
    const { context } = await fixture.settle(bucket.get('k'));
    const rule = { sources: [nodeAddress(2)], targets: [stale], kinds: ['ReplicaPut'] } as const;
    world.applyNetwork({ type: 'rule', id: 'lost', rule: { ...rule, verdict: { type: 'drop' } } });
    await fixture.settle(bucket.put('k', NEW, { context, coordinator: 'c' }));
    t.deepEqual(await read(fixture), [NEW, firstReply, 'found with record']);
    t.deepEqual(fixture.valuesAt(stale, 'k'), [NEW]);
  });
}

test('a coordinator with a corrupt value fetches complete records, and is repaired', async (t) => {
  const fixture = await open();
  fixture.world.disk(a).rotRecord(new Prng(1), 'records');
  t.deepEqual(await read(fixture, { r: 2 }), [OLD, 'found with record', 'found with record']);
  t.deepEqual(fixture.valuesAt(a, 'k'), [OLD]);
});

test('read repair: a read of all replicas fixes a corrupt value whose digest still matches', async (t) => {
  for (const [readRepairSample, fanout] of [
    [0, 'all'],
    [1, 'quorum'],
  ] as const) {
    const fixture = await open({ readRepairSample });
    fixture.world.disk(b).rotRecord(new Prng(1), 'records');
    if (readRepairSample === 0) t.deepEqual(await read(fixture), [OLD, 'found', 'found']);
    t.deepEqual(await read(fixture, { r: 2, fanout }), [OLD, 'corrupt', 'found with record']);
    t.deepEqual(fixture.valuesAt(b, 'k'), [OLD]);
  }
});

test("each value is stored in only one of its replicas' read caches", async (t) => {
  // The simulator's three caches have 42 KiB of usable space, which is too little for two copies.
  const fixture = new VirtualFixture({ seed: 1, nodes: 3, readsDirectly: true });
  const { bucket } = fixture;
  const keys = Array.from({ length: 30 }, (_, index) => `k${index}`);
  for (const key of keys) await fixture.putEverywhere(key, key.padEnd(1000));
  for (const [index, key] of keys.entries()) {
    await fixture.settle(bucket.get(key, { coordinator: 'abc'[index % 3]! }));
  }
  fixture.forget();
  for (const key of keys) t.is((await fixture.settle(bucket.get(key))).value, key.padEnd(1000));
  t.is(fixture.sentOf('ClientGet').length, 0);
});
