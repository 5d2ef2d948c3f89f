/** Which disks may alone hold writes, and which may be excused. Nodes 0 and 2 are on x, node 1 is on y. */
import test from 'ava';
import { nodeAddress } from '../../../lib/core/base/address.ts';
import {
  DiskRedundancy,
  HEALTHY_MS_MIN,
  type NodeCondition,
} from '../../../lib/core/runtime/disk-redundancy.ts';

type Change = Partial<NonNullable<NodeCondition['stats']>> | null;

const WHOLE = { isReadOnly: false, behindCount: 0, owedCount: 0, hintCount: 0, downPeers: [] };
const BEHIND = { behindCount: 1, owedCount: 1 };

function nodesOf(changes: readonly Change[], disks = 'xyx'): NodeCondition[] {
  return changes.map((change, index) => ({
    address: nodeAddress(index),
    disk: disks[index]!,
    stats: change === null ? null : { ...WHOLE, ...change },
  }));
}

/** A cover that has seen whole nodes, and then these, a second apart. */
function coverAfter(...looks: readonly (readonly Change[])[]): DiskRedundancy {
  const cover = new DiskRedundancy({ alone: [] });
  for (const [index, changes] of [[{}, {}, {}], ...looks].entries()) {
    cover.update(nodesOf(changes), 1000 * index);
  }
  return cover;
}

function aloneOf({ state }: DiskRedundancy): string {
  return state.alone.map(({ disk }) => disk).join('');
}

test('a disk is alone once a node of the other is down, read-only, behind or taken for down', (t) => {
  t.is(aloneOf(coverAfter([{}, {}, {}])), '');
  for (const change of [null, { isReadOnly: true }, BEHIND]) {
    t.deepEqual(coverAfter([{}, change, {}]).state, { alone: [{ disk: 'x', sinceMs: 1000 }] });
  }
  t.is(aloneOf(coverAfter([{ downPeers: [nodeAddress(1)] }, {}, {}])), 'x');
  t.is(aloneOf(coverAfter([{ downPeers: [nodeAddress(2)] }, {}, {}])), '');
});

test('a disk whose nodes die one after the other is excused after the last', (t) => {
  const first = [null, { owedCount: 3 }, { owedCount: 3, downPeers: [nodeAddress(0)] }];
  t.is(coverAfter(first).excludableDisk, null);
  const cover = coverAfter(first, [null, {}, null]);
  t.is(cover.excludableDisk, 'x');
  t.deepEqual([cover.canLose('x'), cover.canLose('y')], [true, false]);
  const reopened = new DiskRedundancy(cover.state);
  t.deepEqual([reopened.mustCatchUp('x'), reopened.mustCatchUp('y')], [true, false]);
});

test('a disk that may alone have writes is not excused', (t) => {
  t.is(coverAfter([{}, null, {}], [{}, {}, {}], [null, {}, null]).excludableDisk, null);
  t.is(coverAfter([null, { isReadOnly: true }, null], [null, {}, null]).excludableDisk, null);
  t.is(coverAfter([null, {}, null], [null, BEHIND, null]).excludableDisk, null);
});

test('of three disks, a node catches up until it is seen up and whole', (t) => {
  const cover = new DiskRedundancy({ alone: [] });
  const after = (change: Change, wallMs: number, disks = 'xyz') => {
    cover.update(nodesOf([{}, change, {}], disks), wallMs);
    return cover.catchingUp;
  };
  const since2 = { address: nodeAddress(1), sinceMs: 2 };
  t.deepEqual([after(null, 1), after(BEHIND, 2), after(null, 3)], [null, since2, since2]);
  t.deepEqual([after(BEHIND, 4), after({}, 5), aloneOf(cover)], [since2, null, '']);
  t.is(after(BEHIND, 6, 'xyx'), null, 'of two disks the other one is alone');
});

test('nodes that stop together leave no disk alone', (t) => {
  t.is(aloneOf(coverAfter([null, null, null])), '');
  t.is(coverAfter([null, null, null], [null, {}, null]).excludableDisk, 'x');
});

test('a node stays excused while the others of its disk wait for it to catch up', (t) => {
  t.is(coverAfter([null, {}, null], [BEHIND, {}, null]).excludableDisk, 'x');
  t.is(coverAfter([null, {}, null], [BEHIND, {}, BEHIND]).excludableDisk, null);
});

test('a disk is alone until the other has all it missed', (t) => {
  const cover = coverAfter([{}, null, {}]);
  const { state } = cover;
  cover.update(nodesOf([{}, BEHIND, {}]), 10_000);
  cover.update(nodesOf([{}, {}, {}]), 20_000);
  cover.update(nodesOf([{ owedCount: 1 }, {}, {}]), 20_000 + HEALTHY_MS_MIN);
  cover.update(nodesOf([{}, {}, { hintCount: 1 }]), 21_000 + HEALTHY_MS_MIN);
  t.is(cover.state, state);
  cover.update(nodesOf([{}, {}, {}]), 22_000 + HEALTHY_MS_MIN);
  t.is(aloneOf(cover), '');
});

test('of three disks none is alone while two are whole, and none is excused', (t) => {
  const cover = new DiskRedundancy({ alone: [] });
  cover.update(nodesOf([{}, {}, null], 'xyz'), 0);
  t.is(aloneOf(cover), '');
  cover.update(nodesOf([{}, null, null], 'xyz'), 1000);
  t.is(aloneOf(cover), 'x');
  t.is(cover.excludableDisk, null);
});
