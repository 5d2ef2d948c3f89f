/** Tests rebalancing while the joining nodes and their sources fail (Dynamo §4.9). */
import test, { type ExecutionContext } from 'ava';
import {
  type ActorAddress,
  bucketPrefix,
  type RecordKey,
  recordKey,
} from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import { partitionOf } from '../../lib/core/ring/ring.ts';
import type { ChangeRequest } from '../../lib/core/ring/ring-change.ts';
import { World } from '../../lib/simulator/model-host/world/world.ts';

const replication = { n: 3, r: 2, w: 2, pr: 0, pw: 0, strict: false };
const settings = { replication, timeoutMs: 60_000, signal: null, required: [] };
const IN_FLIGHT = 256;
const fail = (error: Error) => {
  throw error;
};

class JoinFixture {
  readonly world = new World({
    seed: 1,
    nodes: 4,
    partitions: 32,
    replication,
    threads: 2,
    steward: 'off',
    // A small mailbox divides each transfer into several batches.
    limits: { mailboxBytesMax: 128 * 1024 },
  });
  readonly keys: readonly RecordKey[];
  private changeCount = 0;

  constructor(recordCount: number) {
    const prefix = bucketPrefix('b');
    this.keys = Array.from({ length: recordCount }, (_, index) => recordKey(prefix, `k${index}`));
    let [next, storedCount] = [0, 0];
    const put = () => {
      const key = this.keys[next++];
      if (key === undefined) return;
      const [client] = this.world.clients;
      const value = { value: new Uint8Array(100), context: [], preferred: null };
      const write = { ...value, lastWriterWins: false };
      const onDone = () => {
        storedCount++;
        put();
      };
      client!.startPut(partitionOf(this.world.ring, key), key, write, settings, onDone, fail);
    };
    for (let count = 0; count < IN_FLIGHT; count++) put();
    this.runUntil(() => storedCount === recordCount);
    // By now the nodes no longer count the earlier requests, so background work does not yield to
    // them.
    this.world.runUntil(this.world.nowMs + 70_000);
  }

  join(id: string): ActorAddress {
    const address = this.world.addNode(id);
    this.change({ type: 'join', member: { address, id, weight: 1, rack: null } });
    return address;
  }

  change(request: ChangeRequest): void {
    const changes = [{ id: ++this.changeCount, request }];
    this.world.clients[0]!.startChangeRing(changes, settings, () => {}, fail);
  }

  runUntil(condition: () => boolean, durationMsMax = 600_000): void {
    const endMs = this.world.nowMs + durationMsMax;
    while (!condition()) {
      if (this.world.nowMs >= endMs) throw new Error('timed out waiting for the condition');
      this.world.runUntil(this.world.nowMs + 10);
    }
  }

  /** Runs until the node has received some of its records, but not all. */
  untilFilling(node: ActorAddress): void {
    const { transfers } = this.world.node(node);
    const hasBegun = () => transfers.counters.transferRecordCount > 0;
    this.world.runUntil(this.world.nowMs + 60_000, hasBegun);
    assert(hasBegun() && !transfers.isIdle, 'the transfer must have started but not finished');
  }

  /** Runs until all members use a new ring and no change is in progress. */
  untilSettled(): void {
    const { world } = this;
    const isSettled = (node: ActorAddress) =>
      world.node(node).gossip.isSettled && world.node(node).ring.ring.epoch > 1;
    this.runUntil(() => world.nodes.every(isSettled));
  }

  /** Asserts that every key is stored on all of its replica nodes. */
  checkCopies(t: ExecutionContext): void {
    const { world } = this;
    const lacking = this.keys.filter((key) => {
      const partition = partitionOf(world.ring, key);
      const owners = world.preferenceLists.of(partition, replication.n);
      return owners.some((owner) => world.store(owner).get(partition, key) === null);
    });
    t.deepEqual(lacking, []);
    t.deepEqual(world.failures, []);
  }
}

test('rebalancing: a joining node receives all of its records by transfer, without anti-entropy [slow]', (t) => {
  const fixture = new JoinFixture(8000);
  const joining = fixture.join('e');
  fixture.untilSettled();
  fixture.checkCopies(t);
  const { transferRecordCount, syncReceivedCount } = fixture.world.node(joining).counters;
  t.true(transferRecordCount > 4000);
  t.is(syncReceivedCount, 0);
});

test('rebalancing: a joining node that crashes during a transfer completes it after a restart', (t) => {
  const fixture = new JoinFixture(2000);
  const joining = fixture.join('e');
  fixture.untilFilling(joining);
  fixture.world.crash(joining);
  fixture.world.runUntil(fixture.world.nowMs + 5000);
  fixture.world.restart(joining);
  fixture.untilSettled();
  fixture.checkCopies(t);
});

test('rebalancing: a join completes after its source nodes crash and restart', (t) => {
  const fixture = new JoinFixture(2000);
  const joining = fixture.join('e');
  fixture.untilFilling(joining);
  const [first, second] = fixture.world.nodes;
  fixture.world.crash(first!);
  fixture.world.crash(second!);
  fixture.world.runUntil(fixture.world.nowMs + 5000);
  fixture.world.restart(first!);
  fixture.world.restart(second!);
  fixture.untilSettled();
  fixture.checkCopies(t);
});

test('rebalancing: the remaining nodes restore all replicas after a lost node is removed', (t) => {
  const fixture = new JoinFixture(2000);
  const { world } = fixture;
  const [first] = world.nodes;
  world.crash(first!);
  world.retireNode(first!);
  fixture.change({ type: 'remove', address: first! });
  fixture.untilSettled();
  fixture.checkCopies(t);
  const counts = world.nodes.map((node) => world.node(node).counters.transferRecordCount);
  t.true(counts.some((count) => count > 0));
});

test('rebalancing: two nodes that join in quick succession each receive their records once', (t) => {
  const fixture = new JoinFixture(2000);
  const joining = [fixture.join('e')];
  fixture.world.runUntil(fixture.world.nowMs + 30);
  joining.push(fixture.join('f'));
  fixture.untilSettled();
  fixture.checkCopies(t);
  for (const node of joining) {
    const { transferRecordCount } = fixture.world.node(node).counters;
    t.true(transferRecordCount > 0 && transferRecordCount <= fixture.keys.length);
  }
});
