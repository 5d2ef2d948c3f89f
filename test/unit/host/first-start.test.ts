/**
 * Tests how many nodes can lose their files while the others may still hold every acknowledged
 * write.
 */
import test from 'ava';
import type { PartitionId } from '../../../lib/core/base/address.ts';
import { createHashSeed } from '../../../lib/core/base/hash.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { preferenceList } from '../../../lib/core/ring/preference-lists.ts';
import { createMembers, createRing } from '../../../lib/core/ring/ring.ts';
import { haveAllWrites } from '../../../lib/core/runtime/loss-tolerance.ts';
import { startNodes } from '../../../workers/host/first-start.ts';

/** How many of the first nodes can be lost before some acknowledged write may be gone. */
function lossMax(nodeCount: number, n: number, w: number): number {
  const ids = Array.from({ length: nodeCount }, (_, index) => `n${index}`);
  const members = createMembers(ids.map((id) => ({ id, weight: 1, rack: null })));
  const hashSeed = createHashSeed(7);
  const ring = createRing({ members, partitionCount: 256, replicationFactor: n, hashSeed });
  const addresses = members.map(({ address }) => address);
  let lostCount = 0;
  while (haveAllWrites(addresses.slice(lostCount + 1), ring, { n, w }, { alone: [] })) lostCount++;
  return lostCount;
}

test('nodes that lost their files restart empty only if they are a minority in every partition', (t) => {
  for (const w of [1, 2, 3]) t.is(lossMax(3, 3, w), 1, 'maps write to a majority whatever W is');
  t.is(lossMax(2, 2, 2), 1);
  t.is(lossMax(5, 3, 2), 1);
  t.is(lossMax(5, 5, 3), 2);
  t.is(lossMax(4, 1, 1), 0);
});

test('two nodes can lose their files if they share no partition', (t) => {
  const ids = Array.from({ length: 12 }, (_, index) => `n${index}`);
  const members = createMembers(ids.map((id) => ({ id, weight: 1, rack: null })));
  const hashSeed = createHashSeed(7);
  const ring = createRing({ members, partitionCount: 16, replicationFactor: 3, hashSeed });
  const lists = Array.from({ length: 16 }, (_, id) => preferenceList(ring, id as PartitionId, 3));
  const [first, ...others] = members.map(({ address }) => address);
  const verdicts = others.map((second) => {
    const left = others.filter((node) => node !== second);
    const isShared = lists.some((list) => list.includes(first!) && list.includes(second));
    t.is(haveAllWrites(left, ring, { n: 3, w: 2 }, { alone: [] }), !isShared);
    return isShared;
  });
  t.is(new Set(verdicts).size, 2);
});

test('a multi-disk cluster can start after losing a disk, unless some writes exist only on that disk', (t) => {
  const racks = [1, 1, 2, 2, 3, 3].map((number) => `disk:${number}`);
  const members = createMembers(racks.map((rack, index) => ({ id: `n${index}`, weight: 1, rack })));
  const hashSeed = createHashSeed(7);
  const ring = createRing({ members, partitionCount: 32, replicationFactor: 3, hashSeed });
  const canLose = (lost: readonly number[], ...disks: string[]) => {
    const left = members.map(({ address }) => address).filter((node) => !lost.includes(node));
    const alone = disks.map((disk) => ({ disk, sinceMs: 0 }));
    return haveAllWrites(left, ring, { n: 3, w: 2 }, { alone });
  };
  t.true(canLose([0, 1]));
  t.true(canLose([0, 1], 'disk:2'));
  t.false(canLose([0], 'disk:1'));
  t.false(canLose([0, 2]));
});

test('with W=2, a disk that holds the only replicas of some writes can lose one of its two nodes', (t) => {
  const racks = ['disk:1', 'disk:1', 'disk:2'];
  const members = createMembers(racks.map((rack, index) => ({ id: `n${index}`, weight: 1, rack })));
  const hashSeed = createHashSeed(7);
  const ring = createRing({ members, partitionCount: 8, replicationFactor: 3, hashSeed });
  const left = members.slice(1).map(({ address }) => address);
  const cover = { alone: [{ disk: 'disk:1', sinceMs: 0 }] };
  t.true(haveAllWrites(left, ring, { n: 3, w: 2 }, cover));
  t.false(haveAllWrites(left, ring, { n: 3, w: 1 }, cover));
  t.false(haveAllWrites(left.slice(1), ring, { n: 3, w: 2 }, cover));
});

test('a failed open reports both the corrupt store and a store that merely could not be opened', async (t) => {
  const members = createMembers([...'ab'].map((id) => ({ id, weight: 1, rack: null })));
  const hashSeed = createHashSeed(7);
  const errors = [
    new RingletError('RINGLET_STORE_CORRUPT', 'a.db is corrupt', { advice: 'Restore it.' }),
    new RingletError('RINGLET_STORE_FAILED', 'Cannot open b.db', { advice: 'Check its owner.' }),
  ];
  const starting = startNodes({
    addresses: members.map(({ address }) => address),
    ring: createRing({ members, partitionCount: 8, replicationFactor: 2, hashSeed }),
    replication: { n: 2, w: 2 },
    cover: { alone: [] },
    start: (address) => Promise.reject(errors[address]),
  });
  await t.throwsAsync(starting, {
    code: 'RINGLET_STORE_CORRUPT',
    message: /^a\.db is corrupt\. .*Cannot open b\.db\. .*Check its owner\./,
  });
});
