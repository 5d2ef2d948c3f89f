/** Tests that background work finishes on slow links and disks, without sending duplicates. */
import test from 'ava';
import { type ActorAddress, nodeAddress } from '../../lib/core/base/address.ts';
import type { LinkSettings } from '../../lib/core/network/rules.ts';
import { MessageKind } from '../../lib/core/protocol/messages.ts';
import { partitionOf } from '../../lib/core/ring/ring.ts';
import type { ChangeRequest } from '../../lib/core/ring/ring-change.ts';
import { type ObservedEnvelope, World } from '../../lib/simulator/model-host/world/world.ts';
import { settingsOf } from '../helpers/cluster/request-settings.ts';
import { seed } from '../helpers/runner/seed.ts';
import { keyOf } from '../helpers/store/store-fixture.ts';

interface Condition {
  readonly valueBytes: number;
  readonly link?: Partial<LinkSettings>;
  readonly syncMs?: number;
}

const conditions: Readonly<Record<string, Condition>> = {
  'low bandwidth': { valueBytes: 400_000, link: { bandwidthBytesPerSecond: 10_000 } },
  'a value larger than the queue': {
    valueBytes: 100_000,
    link: { bandwidthBytesPerSecond: 5000, queueBytesMax: 20_000 },
  },
  'long delay': { valueBytes: 10_000, link: { latencyMs: 6000 } },
  'slow disks': { valueBytes: 10_000, syncMs: 6000 },
};

const key = keyOf('k');
const settings = { ...settingsOf({ n: 3, r: 2, w: 2 }), timeoutMs: 60_000 };
const [a, b, c] = [nodeAddress(0), nodeAddress(1), nodeAddress(2)];
const ignore = (): void => {};

/** Opens three nodes, whose links and disks are fast until `slowDown` is called. */
function open({ valueBytes, link = {}, syncMs = 0 }: Condition, antiEntropyMs = 10_000) {
  /** The link of each message that has delivered the value since the slowdown. */
  const crossings: string[] = [];
  const onMessage = ({ source, target, encoded }: ObservedEnvelope): void => {
    if (encoded.length >= valueBytes) crossings.push(`${source}>${target}`);
  };
  const background = { antiEntropyMs };
  const world = new World({
    seed,
    nodes: 3,
    partitions: 8,
    syncMs: 0.1,
    background,
    observer: { onMessage },
  });
  const client = world.clients[0]!;
  const partition = partitionOf(world.ring, key);
  const run = (ms: number) => world.runUntil(world.nowMs + ms);
  const has = (node: ActorAddress) => world.store(node).get(partition, key) !== null;
  const put = (value: Uint8Array | null = new Uint8Array(valueBytes), n = 3) => {
    const write = { value, context: [], preferred: null, lastWriterWins: true };
    client.startPut(partition, key, write, settingsOf({ n, r: 2, w: 2 }), ignore, ignore);
    run(100);
  };
  const slowDown = () => {
    crossings.length = 0;
    world.applyNetwork({ type: 'set-default', settings: link });
    for (const node of world.nodes) world.slowDisk(node, syncMs);
  };
  const reaches = (isDone: () => boolean, withinMs = 900_000) => {
    const endMs = world.nowMs + withinMs;
    while (!isDone() && world.nowMs < endMs) run(100);
    return isDone();
  };
  const change = (...requests: ChangeRequest[]) => {
    const changes = requests.map((request, index) => ({ id: 1 + index, request }));
    client.startChangeRing(changes, settings, ignore, ignore);
  };
  const replace = (old: ActorAddress) => {
    const address = world.addNode('d');
    const member = { address, id: 'd', weight: 1, rack: null };
    change({ type: 'join', member }, { type: 'leave', address: old });
    return address;
  };
  /** Removes the value from a node that does not notice the loss. */
  const lose = (node: ActorAddress) => {
    world.store(node).remove(partition, key);
    run(2000);
    world.crash(node);
    world.restart(node);
    run(2000);
  };
  /** Waits for the messages that are still queued, and counts repeated deliveries on a link. */
  const countDuplicates = () => {
    run(60_000);
    return crossings.length - new Set(crossings).size;
  };
  return {
    world,
    client,
    partition,
    run,
    has,
    put,
    slowDown,
    reaches,
    change,
    replace,
    lose,
    countDuplicates,
  };
}

for (const [name, condition] of Object.entries(conditions)) {
  const tier = name === 'low bandwidth' ? '' : ' [slow]';

  test(`${name}: a replacement finishes (seed ${seed})${tier}`, (t) => {
    const { world, has, put, slowDown, reaches, replace, countDuplicates } = open(condition);
    put();
    const added = replace(a);
    slowDown();
    t.true(reaches(() => world.node(a).gossip.hasDeparted));
    t.true(has(added));
    t.is(countDuplicates(), 0);
  });

  test(`${name}: a leaving node hands over the only replica (seed ${seed})${tier}`, (t) => {
    const { world, has, put, slowDown, reaches, change, lose, countDuplicates } = open(
      condition,
      1e9,
    );
    put();
    lose(b);
    lose(c);
    slowDown();
    change({ type: 'leave', address: a });
    t.true(reaches(() => world.node(a).gossip.hasDeparted));
    t.true(has(b) && has(c));
    // The replica set shrinks, so both ends of each link compare, and both can find the difference.
    t.true(countDuplicates() <= 2);
  });

  test(`${name}: hinted handoff delivers a hint (seed ${seed})${tier}`, (t) => {
    const { world, partition, run, has, put, slowDown, reaches, countDuplicates } = open(
      condition,
      1e9,
    );
    const hasHint = () => world.nodes.some((node) => world.node(node).hints.count > 0);
    const target = world.preferenceLists.of(partition, 2)[0]!;
    world.crash(target);
    run(100);
    put(undefined, 2);
    slowDown();
    world.restart(target);
    t.true(hasHint());
    t.true(reaches(() => has(target) && !hasHint()));
    t.is(countDuplicates(), 0);
  });

  test(`${name}: anti-entropy restores a wiped node (seed ${seed})${tier}`, (t) => {
    const { world, has, put, slowDown, reaches, countDuplicates } = open(condition);
    put();
    world.crash(c);
    world.disk(c).wipe();
    slowDown();
    world.restart(c);
    t.true(reaches(() => has(c) && world.node(c).metadata.behindCount === 0));
    // Both ends of a link can start a comparison, and each of them can find the difference.
    t.true(countDuplicates() <= 2);
  });

  test(`${name}: a manual repair completes (seed ${seed})${tier}`, (t) => {
    const { client, partition, has, put, slowDown, reaches, lose, countDuplicates } = open(
      condition,
      1e9,
    );
    put();
    lose(a);
    lose(b);
    slowDown();
    const statuses: string[] = [];
    const repair = {
      partitions: [partition],
      prefix: key,
      replicationFactor: 3,
      isThorough: true,
      signal: null,
    };
    client.startRepair(
      { ...repair, timeoutMs: 600_000 },
      ({ status }) => statuses.push(status),
      ignore,
    );
    reaches(() => statuses.length > 0);
    t.deepEqual(statuses, ['done']);
    t.true(has(a) && has(b));
    t.is(countDuplicates(), 0);
  });

  test(`${name}: a tombstone is garbage-collected (seed ${seed})${tier}`, (t) => {
    const { world, run, has, put, slowDown, reaches } = open(condition);
    put();
    run(2000);
    put(null);
    slowDown();
    t.true(world.nodes.every(has));
    t.true(reaches(() => !world.nodes.some(has)));
  });
}

test(`rebalancing: a lost batch is requested again within seconds (seed ${seed})`, (t) => {
  const { world, run, has, put, reaches, replace } = open({ valueBytes: 10_000 });
  put();
  const filter = { sources: null, targets: null, kinds: [MessageKind.TransferReadReply] };
  world.applyNetwork({ type: 'rule', id: 'loss', rule: { ...filter, verdict: { type: 'drop' } } });
  const added = replace(a);
  run(1000);
  world.heal();
  t.false(has(added));
  t.true(reaches(() => has(added), 2000));
});
