/** Tests the clock, schedulers, threads and faults of the simulated world, and its determinism. */
import test from 'ava';
import { type ActorAddress, nodeAddress } from '../../../lib/core/base/address.ts';
import type { ClusterOptions } from '../../../lib/core/config/cluster-options.ts';
import type { RingletError } from '../../../lib/core/errors.ts';
import { isHeartbeat } from '../../../lib/core/protocol/heartbeat.ts';
import { partitionOf } from '../../../lib/core/ring/ring.ts';
import type { ChangeRequest } from '../../../lib/core/ring/ring-change.ts';
import type { SchedulerOptions } from '../../../lib/simulator/model-host/world/scheduler.ts';
import { World, type WorldOptions } from '../../../lib/simulator/model-host/world/world.ts';
import { settingsOf } from '../../helpers/cluster/request-settings.ts';
import { bytesOf, keyOf } from '../../helpers/store/store-fixture.ts';

const [a, b, c] = [nodeAddress(0), nodeAddress(1), nodeAddress(2)];

/** A world that records the outcomes of its requests, in order. */
class Rig {
  readonly world: World;
  readonly outcomes: string[] = [];

  constructor(options: WorldOptions) {
    this.world = new World(options);
  }

  put(
    name: string,
    value: string,
    { w = 2, client = 0, preferred = null as ActorAddress | null } = {},
  ): void {
    const { world } = this;
    const key = keyOf(name);
    const { n, r } = world.config.replication;
    world.clients[client]!.startPut(
      partitionOf(world.ring, key),
      key,
      { value: bytesOf(value), context: [], preferred, lastWriterWins: false },
      settingsOf({ n, r, w }),
      () => this.outcomes.push(`${name} stored`),
      (error) => this.outcomes.push(`${name} ${shown(error)}`),
    );
  }

  get(name: string, { r = 2, client = 0 } = {}): void {
    const { world } = this;
    const key = keyOf(name);
    const { n, w } = world.config.replication;
    world.clients[client]!.startGet(
      partitionOf(world.ring, key),
      key,
      'all',
      settingsOf({ n, r, w }),
      ({ record }) => this.outcomes.push(`${name} ${record === null ? 'missing' : 'found'}`),
      (error) => this.outcomes.push(`${name} ${shown(error)}`),
    );
  }

  /** Advances time, and returns the outcomes since the previous call. */
  run(durationMs: number): string[] {
    this.world.runUntil(this.world.nowMs + durationMs);
    return this.outcomes.splice(0);
  }
}

function shown(error: RingletError): string {
  return `${error.code} ${error.definite ? 'definite' : 'indefinite'}`;
}

function rig(options: Partial<WorldOptions> & ClusterOptions = {}): Rig {
  return new Rig({ seed: 1, nodes: 3, ...options });
}

test('runUntil() runs events at their virtual times, and stops at the given time', (t) => {
  const { world } = rig();
  const times: number[] = [];
  world.at(5, () => times.push(world.nowMs));
  world.at(2.5, () => world.at(0, () => times.push(world.nowMs)));
  world.runUntil(4);
  t.deepEqual(times, [2.5], 'an overdue event runs immediately');
  t.is(world.nowMs, 4);
  t.is(world.nextEventMs, 5);
  world.runUntil(100);
  t.deepEqual(times, [2.5, 5]);
  t.is(world.nowMs, 100);
});

test('a simulation is idle when nothing is in flight, even with periodic timers pending', (t) => {
  const cluster = rig({ threads: 3 });
  const { world } = cluster;
  t.false(world.isAtRest, 'the nodes have not started');
  world.runUntil(10_000, () => world.isAtRest);
  t.true(world.isAtRest);
  t.true(world.nextEventMs < Number.POSITIVE_INFINITY);
  const begins: [what: string, begin: () => void][] = [
    ['a request', () => cluster.put('k', 'v')],
    ['an event', () => world.at(world.nowMs + 50, () => {})],
    ['the start of a node', () => world.crash(a)],
  ];
  for (const [what, begin] of begins) {
    begin();
    t.false(world.isAtRest, what);
    world.runUntil(world.nowMs + 10_000, () => world.isAtRest);
    t.true(world.isAtRest, what);
  }
});

test('a delayed replica write keeps a simulation busy, but a delayed heartbeat does not', (t) => {
  const cluster = rig({ threads: 3 });
  const { world } = cluster;
  world.runUntil(10_000, () => world.isAtRest);
  world.applyNetwork({ type: 'set-default', settings: { latencyMs: 400 } });
  let heartbeatCount = 0;
  const end = world.observeNetwork({ sources: null, targets: null, kinds: null }, ({ kind }) => {
    if (isHeartbeat(kind)) heartbeatCount++;
  });
  world.runUntil(world.nowMs + 3_000);
  t.true(heartbeatCount > 0);
  end();
  t.true(world.isAtRest);
  cluster.put('k', 'v', { w: 1 });
  world.runUntil(world.nowMs + 100);
  t.deepEqual(cluster.outcomes, ['k stored']);
  t.false(world.isAtRest, 'replica writes are in flight');
});

test('a pending fsync keeps a simulation busy, but messages queued for a paused node do not', (t) => {
  const cluster = rig({ nodes: 1, replication: { n: 1 }, syncMs: 50 });
  const { world } = cluster;
  world.runUntil(10_000, () => world.isAtRest);
  cluster.put('k', 'v', { w: 1 });
  world.runUntil(world.nowMs);
  t.false(world.isAtRest, 'the commit is not synced');
  world.runUntil(world.nowMs + 2_000, () => world.isAtRest);
  t.true(world.isAtRest);
  world.pause(a);
  cluster.put('k', 'w', { w: 1 });
  world.runUntil(world.nowMs + 1_100);
  t.is(cluster.outcomes.at(-1), 'k RINGLET_TIMEOUT indefinite');
  t.true(world.isAtRest, 'a paused node does not keep the simulation busy');
});

for (const scheduler of [
  { type: 'ordered' },
  { type: 'random' },
  { type: 'priority', changePoints: 3, stepCount: 50 },
] satisfies SchedulerOptions[]) {
  for (const threads of [1, 2, 3]) {
    test(`a write is read back with the ${scheduler.type} scheduler on ${threads} threads`, (t) => {
      const cluster = rig({ scheduler, threads, clients: 2 });
      cluster.put('k', 'v', { w: 3 });
      t.deepEqual(cluster.run(1), ['k stored']);
      cluster.get('k', { client: 1, r: 3 });
      t.deepEqual(cluster.run(1), ['k found']);
      t.deepEqual(cluster.world.failures, []);
    });
  }
}

test('determinism: the same seed reproduces a run with faults, and another seed changes it', (t) => {
  const play = (seed: number) => {
    const cluster = rig({ seed, threads: 2, clients: 2, syncMs: 3 });
    cluster.world.applyNetwork({ type: 'set-default', settings: { loss: 0.2, jitterMs: 5 } });
    for (let count = 0; count < 20; count++) {
      cluster.put(`k${count}`, 'v', { client: count % 2 });
      cluster.run(4);
    }
    cluster.world.crash(a);
    cluster.run(3000);
    return cluster.world.fingerprint;
  };
  t.is(play(5), play(5));
  t.not(play(5), play(6));
});

test('a simulated node acknowledges a write only after its fsync', (t) => {
  const cluster = rig({ nodes: 1, syncMs: 20, replication: { n: 1 } });
  cluster.put('k', 'v', { w: 1 });
  cluster.world.runUntil(0);
  t.deepEqual(cluster.outcomes, [], 'stored, but not yet synced');
  t.deepEqual(cluster.run(1000), ['k stored']);
  t.true(cluster.world.nowMs > 0);
});

test('a power loss can drop unsynced writes, but keeps all acknowledged ones', (t) => {
  let lost = 0;
  for (let seed = 0; seed < 30; seed++) {
    const cluster = rig({ seed, nodes: 1, syncMs: 50, replication: { n: 1 } });
    for (let count = 0; count < 4; count++) {
      cluster.put(`k${count}`, 'v', { w: 1 });
      cluster.world.runUntil(cluster.world.nowMs + 20);
    }
    const stored = cluster.outcomes.splice(0).map((outcome) => outcome.split(' ')[0]!);
    cluster.world.losePower();
    t.is(cluster.world.restart(a)?.status, 'recovered');
    cluster.run(1000);
    for (let count = 0; count < 4; count++) cluster.get(`k${count}`, { r: 1 });
    const found = cluster.run(1000);
    for (const key of stored) t.true(found.includes(`${key} found`), `seed ${seed}`);
    lost += found.filter((outcome) => outcome.endsWith('missing')).length;
  }
  t.true(lost > 0, 'the power loss dropped some commits');
});

test('with durability normal, a power loss can drop acknowledged writes, and stores report the rollback', (t) => {
  let lost = 0;
  for (let seed = 0; seed < 20; seed++) {
    const cluster = rig({
      seed,
      nodes: 2,
      durability: 'normal',
      replication: { n: 2, r: 1, w: 1 },
    });
    for (let count = 0; count < 4; count++) {
      cluster.put(`k${count}`, 'v', { w: 2 });
      t.deepEqual(cluster.run(10), [`k${count} stored`]);
    }
    cluster.world.losePower();
    for (const node of [a, b]) t.is(cluster.world.restart(node)?.status, 'rolled-back');
    for (let count = 0; count < 4; count++) cluster.get(`k${count}`);
    lost += cluster.run(1000).filter((outcome) => outcome.endsWith('missing')).length;
  }
  t.true(lost > 0);
});

test('a crash between commit and send keeps the write, and the client gets an indefinite error', (t) => {
  const cluster = rig({ nodes: 1, replication: { n: 1 } });
  cluster.run(1);
  cluster.world.disk(a).failCommit(0, 'lost-send');
  cluster.put('k', 'v', { w: 1 });
  t.deepEqual(cluster.run(10), ['k RINGLET_NODE_STOPPED indefinite']);
  t.false(cluster.world.isUp(a));
  t.deepEqual(cluster.world.failures, [], 'an injected fault does not count as a failure');
  cluster.world.restart(a);
  cluster.get('k', { r: 1 });
  t.deepEqual(cluster.run(10), ['k found']);
});

test('a disk I/O error stops its node, and the write is not stored', (t) => {
  const cluster = rig({ nodes: 1, replication: { n: 1 } });
  cluster.run(1);
  cluster.world.disk(a).failCommit(0, 'io-error');
  cluster.put('k', 'v', { w: 1 });
  t.deepEqual(cluster.run(10), ['k RINGLET_NODE_STOPPED indefinite']);
  cluster.world.restart(a);
  cluster.get('k', { r: 1 });
  t.deepEqual(cluster.run(10), ['k missing']);
});

test('after an I/O error, a store is suspect only on its next restart', (t) => {
  const cluster = rig({ nodes: 2, replication: { n: 2, r: 1, w: 1 } });
  const { world } = cluster;
  cluster.run(1);
  world.disk(a).failCommit(0, 'io-error');
  cluster.put('k', 'v', { w: 1, preferred: a });
  cluster.run(10);
  t.false(world.isUp(a));
  t.is(world.restart(a)?.status, 'suspect');
  world.crash(a);
  t.is(world.restart(a)?.status, 'recovered');
});

test('killing a simulated thread stops all of its nodes, and they accept writes after a restart', (t) => {
  const cluster = rig({ nodes: 4, threads: 2 });
  t.deepEqual(cluster.world.nodesOfThread(0), [a, c]);
  cluster.world.killThread(0);
  t.deepEqual(
    [a, b, c].map((node) => cluster.world.isUp(node)),
    [false, true, false],
  );
  cluster.world.restartThread(0);
  t.true(cluster.world.isUp(a) && cluster.world.isUp(c));
  cluster.put('k', 'v', { w: 3 });
  t.deepEqual(cluster.run(10), ['k stored']);
});

test('a write to a paused node completes as soon as the node resumes', (t) => {
  const cluster = rig({ nodes: 1, replication: { n: 1 } });
  cluster.world.pause(a);
  t.true(cluster.world.isPaused(a));
  cluster.put('k', 'v', { w: 1 });
  t.deepEqual(cluster.run(200), []);
  cluster.world.resume(a);
  t.deepEqual(cluster.run(0), ['k stored']);
});

test('a node that pauses, crashes or fails during its fsync does not block its thread', (t) => {
  for (const stop of ['pause', 'crash', 'fail'] as const) {
    const cluster = rig({ nodes: 2, replication: { n: 1 }, syncMs: 30 });
    const { world } = cluster;
    const keyOn = (node: ActorAddress) => {
      const names = Array.from({ length: 100 }, (_, index) => `k${index}`);
      return names.find((name) => {
        const partition = partitionOf(world.ring, keyOf(name));
        return world.preferenceLists.of(partition, 1)[0] === node;
      })!;
    };
    cluster.run(1);
    if (stop === 'fail') world.disk(a).failCommit(0, 'sync-error');
    cluster.put(keyOn(a), 'v', { w: 1 });
    world.runUntil(0);
    cluster.put(keyOn(b), 'v', { w: 1 });
    world.runUntil(0);
    t.is(world.cell(b).mailbox.requests.count, 1, 'the write waits for the next batch');
    if (stop === 'pause') world.pause(a);
    if (stop === 'crash') world.crash(a);
    t.true(cluster.run(900).includes(`${keyOn(b)} stored`), stop);
  }
});

test('a slow simulated thread delays its next request by the configured time', (t) => {
  const cluster = rig({ nodes: 1, replication: { n: 1 } });
  cluster.run(0);
  cluster.world.slowThread(0, 100);
  cluster.get('k', { r: 1 });
  cluster.run(0);
  cluster.get('k', { r: 1 });
  t.deepEqual(cluster.run(99), []);
  t.deepEqual(cluster.run(1), ['k missing']);
  cluster.world.slowThread(0, 0);
});

test("a node's clock can be skewed or frozen, and stays so across a restart", (t) => {
  const cluster = rig();
  const wallOf = (node: ActorAddress) => {
    cluster.put('k', 'v', { preferred: node });
    cluster.run(10);
    return cluster.world.cell(node).wallMs;
  };
  const startMs = wallOf(b) - cluster.world.nowMs;
  cluster.world.setClock(a, { skewMs: 3_600_000 });
  t.true(Math.abs(wallOf(a) - startMs - 3_600_000 - cluster.world.nowMs) <= 20);
  cluster.world.setClock(a, { skewMs: -5_000, isFrozen: true });
  const frozenMs = wallOf(a);
  cluster.run(500);
  cluster.world.crash(a);
  cluster.world.restart(a);
  t.is(wallOf(a), frozenMs);
  cluster.world.setClock(a, {});
  t.true(wallOf(a) > frozenMs);
});

test("a node does not start with another node's data directory", (t) => {
  const events: string[] = [];
  const observer = {
    onNode: ({ type, node }: { type: string; node: number }) => events.push(`${node} ${type}`),
  };
  const cluster = rig({ observer });
  const own = cluster.world.disk(a).takeImage();
  cluster.world.crash(a);
  cluster.world.disk(a).putBack(cluster.world.disk(b).takeImage());
  t.is(cluster.world.restart(a), null);
  t.false(cluster.world.isUp(a));
  cluster.world.disk(a).putBack(own);
  t.not(cluster.world.restart(a), null);
  t.deepEqual(events.slice(3), ['0 stopped', '0 refused', '0 started']);
});

test('calling Math.random() in an actor is reported as a simulation failure', (t) => {
  const cluster = rig({ nodes: 1, replication: { n: 1 } });
  const { actor } = cluster.world.cell(a);
  cluster.world.runUntil(0);
  actor.receive = () => {
    Math.random();
  };
  cluster.get('k', { r: 1 });
  cluster.run(10);
  t.is(cluster.world.failures.length, 1);
  t.regex(
    String(cluster.world.failures[0]!.error),
    /Math\.random is not allowed inside the simulation/,
  );
});

test('the simulator passes its fault injection (buggify) probe to the actors', (t) => {
  const cluster = rig({ probe: { buggify: (site) => site === 'x', sometimes: () => {} } });
  t.true(cluster.world.cell(a).probe.buggify('x'));
  t.false(cluster.world.cell(a).probe.buggify('y'));
});

test('a ring change that times out fails with an indefinite error, and expires in frozen mailboxes', (t) => {
  const world = new World({ seed: 1, nodes: 3 });
  const errors: RingletError[] = [];
  for (const node of world.nodes) world.pause(node);
  const request = { type: 'adjust', address: a, weight: 2, rack: null } as const;
  const settings = { timeoutMs: 100, signal: null };
  world.clients[0]!.startChangeRing(
    [{ id: 1, request }],
    settings,
    () => t.fail(),
    (error) => errors.push(error),
  );
  world.runUntil(1000);
  t.deepEqual(
    errors.map(({ code, definite }) => [code, definite]),
    [['RINGLET_TIMEOUT', false]],
  );
  for (const node of world.nodes) world.resume(node);
  world.runUntil(10_000);
  t.is(world.ring.epoch, 1);
});

test('an acknowledged ring change survives the loss of the only member that received it', (t) => {
  const world = new World({ seed: 1, nodes: 4 });
  const settings = { timeoutMs: 1000, signal: null };
  const ask = (id: number, request: ChangeRequest) => {
    let isTaken = false;
    const onTaken = () => {
      isTaken = true;
    };
    world.clients[0]!.startChangeRing([{ id, request }], settings, onTaken, (error) =>
      t.fail(error.message),
    );
    world.runUntil(world.nowMs + 1000, () => isTaken);
    t.true(isTaken);
  };
  world.runUntil(100);
  world.applyNetwork({ type: 'partition', groups: world.nodes.map((node) => [node]) });
  ask(1, { type: 'adjust', address: a, weight: 3, rack: null });
  const informed = world.nodes.filter((node) => !world.node(node).gossip.isSettled);
  t.is(informed.length, 1);
  const [only] = informed;
  world.retireNode(only!);
  world.applyNetwork({ type: 'heal' });
  ask(2, { type: 'remove', address: only! });
  world.runUntil(60_000, () => world.ring.members.length === 3);
  const weights = world.ring.members.map(({ address, weight }) => [address, weight]);
  t.true(weights.every(([address, weight]) => weight === (address === a ? 3 : 1)));
});
