/**
 * Tests how many replicas the fault model allows to be damaged, when they count as repaired, and
 * which guarantees are waived beyond that limit.
 */
import test from 'ava';
import { nodeAddress, type PartitionId } from '../../../lib/core/base/address.ts';
import { damageOf, FaultModel } from '../../../lib/simulator/model-host/faults/fault-model.ts';
import { faultKinds } from '../../../lib/simulator/model-host/plan/plan.ts';

const [a, b, c, d] = [0, 1, 2, 3].map(nodeAddress) as [
  ReturnType<typeof nodeAddress>,
  ReturnType<typeof nodeAddress>,
  ReturnType<typeof nodeAddress>,
  ReturnType<typeof nodeAddress>,
];
const first = 0 as PartitionId;
const second = 1 as PartitionId;

/** Partition 0 has replicas on a, b and c, and partition 1 on b, c and d. */
function createModel(writeQuorum: number, isWithinModel = true, otherQuorum = writeQuorum) {
  const beyond: PartitionId[] = [];
  const model = new FaultModel({
    isWithinModel,
    partitions: new Map([
      [first, { holders: [a, b, c], syncedCountMin: writeQuorum, countsUnsynced: false }],
      [second, { holders: [b, c, d], syncedCountMin: otherQuorum, countsUnsynced: false }],
    ]),
    onModelExceeded: (partition) => beyond.push(partition),
  });
  return { model, beyond };
}

test('fault model: with W=1, no replica may lose data', (t) => {
  const { model } = createModel(1);
  t.deepEqual(
    [a, b, c, d].map((node) => model.mayDegrade(node)),
    [false, false, false, false],
  );
});

test('fault model: up to W - 1 replicas of a partition may lose data, any number of times', (t) => {
  const { model, beyond } = createModel(2);
  t.true(model.mayDegrade(a));
  model.recordDegraded(a);
  t.true(model.mayDegrade(a));
  t.false(model.mayDegrade(b));
  t.false(model.mayDegrade(c));
  t.true(model.mayDegrade(d));
  model.recordDegraded(d);
  t.false(model.mayDegrade(b));
  t.deepEqual(beyond, []);
});

test('fault model: with W=3, two of three replicas may lose data', (t) => {
  const { model, beyond } = createModel(3);
  model.recordDegraded(b);
  t.true(model.mayDegrade(c));
  model.recordDegraded(c);
  t.false(model.mayDegrade(a));
  t.false(model.mayDegrade(d));
  t.deepEqual(beyond, []);
});

test("fault model: the limit on damaged replicas depends on each partition's own W", (t) => {
  const { model, beyond } = createModel(2, true, 1);
  t.deepEqual(
    [a, b, c, d].map((node) => model.mayDegrade(node)),
    [true, false, false, false],
  );
  model.recordDegraded(c);
  t.deepEqual(beyond, [second]);
});

test('fault model: a corrupt record counts only against its own replica and partition', (t) => {
  const { model, beyond } = createModel(2);
  model.recordCorruption(d, first);
  model.recordCorruption(a, 7 as PartitionId);
  t.true(model.isIntact(first));
  model.recordCorruption(b, first);
  t.false(model.isIntact(first));
  t.true(model.isIntact(second));
  t.false(model.mayDegrade(a));
  t.true(model.mayDegrade(d));
  model.recordCorruption(c, first);
  t.deepEqual(beyond, [first]);
});

test('fault model: a repair marks all replicas as intact again', (t) => {
  const { model } = createModel(2);
  model.recordDegraded(a);
  model.recordCorruption(d, second);
  t.deepEqual(
    [a, b, c, d].map((node) => model.mayDegrade(node)),
    [true, false, false, true],
  );
  t.false(model.isIntact(first) || model.isIntact(second));
  model.recordRepair();
  t.true(model.isIntact(first) && model.isIntact(second));
  t.true(model.mayDegrade(b));
});

test('fault model: without limits, each partition that loses too many replicas is reported once', (t) => {
  const { model, beyond } = createModel(2, false);
  t.true(model.mayDegradeAll);
  model.recordDegraded(a);
  t.deepEqual(beyond, []);
  model.recordDegraded(b);
  t.deepEqual(beyond, [first]);
  model.recordDegraded(c);
  t.deepEqual(beyond, [first, second]);
  model.recordRepair();
  model.recordDegraded(b);
  model.recordDegraded(c);
  t.deepEqual(beyond, [first, second]);
});

test('fault model: faults that lose data on all replicas are not allowed', (t) => {
  t.false(createModel(3).model.mayDegradeAll);
  t.is(damageOf('power-loss', 'normal'), 'all copies');
  t.is(damageOf('power-loss', 'full'), 'none');
});

test('fault model: only wipes, restores, corruption and node removal count as data loss', (t) => {
  const harmful = faultKinds.filter((kind) => damageOf(kind, 'full') !== 'none');
  t.deepEqual(harmful, [
    'wipe',
    'restore',
    'rot-record',
    'rot-hint',
    'rot-journal',
    'rot-meta',
    'remove',
    'salvage',
  ]);
});
