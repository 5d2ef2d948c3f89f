/**
 * Tests which disks may hold sole replicas, and which may be excluded from quorums. Nodes 0 and 2
 * are on disk x, and node 1 is on disk y.
 */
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

/**
 * Returns a tracker that has observed healthy nodes, and then each of these states a second apart.
 */
function coverAfter(...looks: readonly (readonly Change[])[]): DiskRedundancy {
  const cover = new DiskRedundancy({ alone: [] });
  for (const [index, changes] of [[{}, {}, {}], ...looks].entries()) {
    cover.look(nodesOf(changes), 1000 * index);
  }
  return cover;
}

function aloneOf({ state }: DiskRedundancy): string {
  return state.alone.map(({ disk }) => disk).join('');
}

test('a disk holds sole replicas once a node on the other disk is down, read-only, behind or seen as down', (t) => {
  t.is(aloneOf(coverAfter([{}, {}, {}])), '');
  for (const change of [null, { isReadOnly: true }, BEHIND]) {
    t.deepEqual(coverAfter([{}, change, {}]).state, { alone: [{ disk: 'x', sinceMs: 1000 }] });
  }
  t.is(aloneOf(coverAfter([{ downPeers: [nodeAddress(1)] }, {}, {}])), 'x');
  t.is(aloneOf(coverAfter([{ downPeers: [nodeAddress(2)] }, {}, {}])), '');
});

test('a disk whose nodes fail one after another is excluded after the last one fails', (t) => {
  const first = [null, { owedCount: 3 }, { owedCount: 3, downPeers: [nodeAddress(0)] }];
  t.is(coverAfter(first).excludable, null);
  const cover = coverAfter(first, [null, {}, null]);
  t.is(cover.excludable, 'x');
  t.deepEqual([cover.canLose('x'), cover.canLose('y')], [true, false]);
  const reopened = new DiskRedundancy(cover.state);
  t.deepEqual([reopened.mustCatchUp('x'), reopened.mustCatchUp('y')], [true, false]);
});

test('a disk that may hold sole replicas is not excluded', (t) => {
  t.is(coverAfter([{}, null, {}], [{}, {}, {}], [null, {}, null]).excludable, null);
  t.is(coverAfter([null, { isReadOnly: true }, null], [null, {}, null]).excludable, null);
  t.is(coverAfter([null, {}, null], [null, BEHIND, null]).excludable, null);
});

test('with three disks, a node counts as catching up until it is seen up and no longer behind', (t) => {
  const cover = new DiskRedundancy({ alone: [] });
  const after = (change: Change, wallMs: number, disks = 'xyz') => {
    cover.look(nodesOf([{}, change, {}], disks), wallMs);
    return cover.catchingUp;
  };
  const since2 = { address: nodeAddress(1), sinceMs: 2 };
  t.deepEqual([after(null, 1), after(BEHIND, 2), after(null, 3)], [null, since2, since2]);
  t.deepEqual([after(BEHIND, 4), after({}, 5), aloneOf(cover)], [since2, null, '']);
  t.is(after(BEHIND, 6, 'xyx'), null, 'with two disks, the other disk runs alone instead');
});

test('nodes that stop together leave no disk with sole replicas', (t) => {
  t.is(aloneOf(coverAfter([null, null, null])), '');
  t.is(coverAfter([null, null, null], [null, {}, null]).excludable, 'x');
});

test('a node stays excluded while the other nodes on its disk need it to catch up', (t) => {
  t.is(coverAfter([null, {}, null], [BEHIND, {}, null]).excludable, 'x');
  t.is(coverAfter([null, {}, null], [BEHIND, {}, BEHIND]).excludable, null);
});

test('a disk holds sole replicas until the other disk has caught up', (t) => {
  const cover = coverAfter([{}, null, {}]);
  const { state } = cover;
  cover.look(nodesOf([{}, BEHIND, {}]), 10_000);
  cover.look(nodesOf([{}, {}, {}]), 20_000);
  cover.look(nodesOf([{ owedCount: 1 }, {}, {}]), 20_000 + HEALTHY_MS_MIN);
  cover.look(nodesOf([{}, {}, { hintCount: 1 }]), 21_000 + HEALTHY_MS_MIN);
  t.is(cover.state, state);
  cover.look(nodesOf([{}, {}, {}]), 22_000 + HEALTHY_MS_MIN);
  t.is(aloneOf(cover), '');
});

test('with three disks, none holds sole replicas while two are healthy, and none is excluded', (t) => {
  const cover = new DiskRedundancy({ alone: [] });
  cover.look(nodesOf([{}, {}, null], 'xyz'), 0);
  t.is(aloneOf(cover), '');
  cover.look(nodesOf([{}, null, null], 'xyz'), 1000);
  t.is(aloneOf(cover), 'x');
  t.is(cover.excludable, null);
});
