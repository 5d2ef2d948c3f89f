/**
 * The fault model: how many copies may be hurt, when they count as repaired, and what is waived if
 * there were too many.
 */
import test from 'ava';
import { nodeAddress, type PartitionId } from '../../../lib/core/base/address.ts';
import { damageOf, FaultModel } from '../../../lib/sim/faults/fault-model.ts';
import { faultKinds } from '../../../lib/sim/plan/plan.ts';

const [a, b, c, d] = [0, 1, 2, 3].map(nodeAddress) as [
  ReturnType<typeof nodeAddress>,
  ReturnType<typeof nodeAddress>,
  ReturnType<typeof nodeAddress>,
  ReturnType<typeof nodeAddress>,
];
const first = 0 as PartitionId;
const second = 1 as PartitionId;

/** Copies of partition 0 may be at a, b and c; those of partition 1 at b, c and d. */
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

test('with W = 1 no copy may be hurt', (t) => {
  const { model } = createModel(1);
  t.deepEqual(
    [a, b, c, d].map((node) => model.mayDegrade(node)),
    [false, false, false, false],
  );
});

test('W - 1 copies of each partition may be hurt, one of them as often as you like', (t) => {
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

test('with W = 3 two copies of three may be hurt', (t) => {
  const { model, beyond } = createModel(3);
  model.recordDegraded(b);
  t.true(model.mayDegrade(c));
  model.recordDegraded(c);
  t.false(model.mayDegrade(a));
  t.false(model.mayDegrade(d));
  t.deepEqual(beyond, []);
});

test('each partition goes by its own W', (t) => {
  const { model, beyond } = createModel(2, true, 1);
  t.deepEqual(
    [a, b, c, d].map((node) => model.mayDegrade(node)),
    [true, false, false, false],
  );
  model.recordDegraded(c);
  t.deepEqual(beyond, [second]);
});

test('a damaged record hurts one copy of one partition; elsewhere it is nothing', (t) => {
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

test('a repair makes all good, whatever it was', (t) => {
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

test('beyond the model all may be hurt, and each partition that is says so once', (t) => {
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

test('within the model what takes something of all copies is out of the question', (t) => {
  t.false(createModel(3).model.mayDegradeAll);
  t.is(damageOf('power-loss', 'normal'), 'all copies');
  t.is(damageOf('power-loss', 'full'), 'none');
});

test('what is lost, delayed, stopped or slow takes no copy', (t) => {
  const harmful = faultKinds.filter((kind) => damageOf(kind, 'full') !== 'none');
  t.deepEqual(harmful, [
    'wipe',
    'restore',
    'rot-record',
    'rot-hint',
    'rot-journal',
    'rot-meta',
    'remove',
  ]);
});
