/** Ring changes and repairs fail over from nodes that are frozen, stopped or cut off. */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import type { MembershipState } from '../../../lib/core/ring/membership.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';
import test from '../../helpers/runner/serial.ts';

const timing = { timeoutMs: 15_000, signal: null };

function setWeight({ world, nodes }: VirtualFixture, weight: number): Promise<MembershipState> {
  const request = { type: 'adjust', address: nodes[0]!, weight, rack: null } as const;
  return world.clients[0]!.changeRing([{ id: weight, request }], timing);
}

async function finalWeight(fixture: VirtualFixture): Promise<number> {
  await fixture.cluster.run(20_000);
  const { ring } = await fixture.settle(fixture.world.clients[0]!.changeRing([], timing));
  return ring.members[0]!.weight;
}

function open(seed: number): VirtualFixture {
  return new VirtualFixture({ seed, nodes: 4, partitions: 8 });
}

function isolate({ cluster }: VirtualFixture, node: ActorAddress): Promise<void> {
  return cluster.network.partition([[cluster.nodeIds[node]!]]);
}

test('a ring change finds the only responsive member, and its duplicates undo no later change', async (t) => {
  for (let seed = 0; seed < 4; seed++) {
    const fixture = open(seed);
    const frozen = fixture.nodes.toSpliced(seed, 1);
    for (const node of frozen) fixture.world.pause(node);
    await fixture.settle(setWeight(fixture, 2));
    await fixture.settle(setWeight(fixture, 3));
    t.true(fixture.cluster.nowMs < 2000, `seed ${seed}`);
    for (const node of frozen) fixture.world.resume(node);
    t.is(await finalWeight(fixture), 3, `seed ${seed}`);
  }
});

test('a ring change that has timed out is not applied when the frozen nodes continue', async (t) => {
  const fixture = open(1);
  for (const node of fixture.nodes) fixture.world.pause(node);
  t.is((await fixture.errorOf(setWeight(fixture, 2))).code, 'RINGLET_TIMEOUT');
  for (const node of fixture.nodes) fixture.world.resume(node);
  t.is(await finalWeight(fixture), 1);
});

test('a ring change continues on another member if its member crashes', async (t) => {
  const fixture = open(1);
  for (const node of fixture.nodes) fixture.world.pause(node);
  const change = setWeight(fixture, 2);
  await fixture.cluster.run(10);
  const { target } = fixture.sentOf('ChangeRing')[0]!;
  for (const node of fixture.nodes) if (node !== target) fixture.world.resume(node);
  fixture.world.crash(target);
  t.is((await fixture.settle(change)).changes.length, 1);
});

test('a ring change is not sent to a member that is cut off', async (t) => {
  for (let index = 0; index < 4; index++) {
    const fixture = open(1);
    await isolate(fixture, fixture.nodes[index]!);
    const { changes } = await fixture.settle(setWeight(fixture, 2));
    t.not(changes[0]!.issuer, fixture.nodes[index]!);
  }
});

test('a ring change fails over from full disks, and its error is indefinite if all are full', async (t) => {
  for (const fullCount of [3, 4]) {
    const fixture = open(1);
    await fixture.putEverywhere('k', 'v');
    for (const node of fixture.nodes.slice(0, fullCount)) {
      fixture.world.disk(node).isFull = true;
      fixture.world.store(node).maintain(1);
    }
    if (fullCount === 3) await t.notThrowsAsync(fixture.settle(setWeight(fixture, 2)));
    else t.false((await fixture.errorOf(setWeight(fixture, 2))).definite);
  }
});

test('a repair leaves a frozen or cut-off node, but stays on one that waits for a peer', async (t) => {
  for (const fault of ['frozen', 'cut off', 'frozen peer'] as const) {
    const fixture = open(1);
    await fixture.putEverywhere('k', 'v');
    const [first, second] = fixture.replicasOf('k');
    if (fault === 'cut off') await isolate(fixture, first!);
    else fixture.world.pause(fault === 'frozen' ? first! : second!);
    const { partition } = fixture.locate('k');
    const repair = {
      partitions: [partition],
      replicationFactor: 3,
      prefix: '',
      isThorough: true,
      ...timing,
    };
    await fixture.settle(fixture.world.clients[0]!.repair(repair));
    const expected = { frozen: [first, second], 'cut off': [second], 'frozen peer': [first] };
    t.deepEqual(
      fixture.sentOf('RepairRange').map(({ target }) => target),
      expected[fault],
      fault,
    );
  }
});
