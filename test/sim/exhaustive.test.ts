/**
 * Crashes a request's coordinator at every step, with every subset of its messages lost, under
 * several schedulers. The cluster is small enough to try every case. Later reads must be consistent
 * with the outcome that the client received.
 */
import test from 'ava';
import { type ActorAddress, nodeAddress } from '../../lib/core/base/address.ts';
import { contextOf, decodeVersionSet, siblingsOf } from '../../lib/core/clock/version-set.ts';
import type { VersionVector } from '../../lib/core/clock/version-vector.ts';
import type { RingletError } from '../../lib/core/errors.ts';
import { MessageKind } from '../../lib/core/protocol/messages.ts';
import { partitionOf } from '../../lib/core/ring/ring.ts';
import { CORRUPT } from '../../lib/core/store/partition-store.ts';
import { withForbiddenGlobals } from '../../lib/simulator/model-host/world/forbidden-globals.ts';
import type { SchedulerOptions } from '../../lib/simulator/model-host/world/scheduler.ts';
import { World } from '../../lib/simulator/model-host/world/world.ts';
import { settingsOf } from '../helpers/cluster/request-settings.ts';
import { bytesOf, keyOf } from '../helpers/store/store-fixture.ts';

const TIMEOUT_MS = 500;

/** Long enough for every request to complete. */
const REST_MS = 5_000;

/** Links have no latency, so after this time the nodes only wait for timeouts. */
const MESSAGES_MS = 10;

/** No background work: it could repair what a bug has broken, and would take steps. */
const NEVER_MS = 1e12;
const background = {
  probeMs: NEVER_MS,
  idleProbeMs: NEVER_MS,
  downMs: NEVER_MS,
  handoffMs: NEVER_MS,
  antiEntropyMs: NEVER_MS,
  scrubPeriodMs: NEVER_MS,
  collectMs: NEVER_MS,
};

const KEY = keyOf('k');

const [a, b, c] = [nodeAddress(0), nodeAddress(1), nodeAddress(2)];

const decoder = new TextDecoder();

type Outcome =
  | { readonly type: 'stored'; readonly copyCount: number }
  | { readonly type: 'read'; readonly values: readonly string[] }
  | { readonly type: 'failed'; readonly isDefinite: boolean };

/** Three nodes on separate threads, each with a replica of one key. */
class Rig {
  readonly world: World;
  /** The outcomes of the requests, in order. */
  readonly outcomes: Outcome[] = [];
  /** The node that got the last request of a client. */
  coordinator: ActorAddress = a;
  context: VersionVector = [];
  private readonly committed = new Map<string, Set<ActorAddress>>();

  constructor(seed: number, scheduler: SchedulerOptions['type']) {
    this.world = new World({
      seed,
      nodes: 3,
      threads: 3,
      partitions: 8,
      readRepairSample: 0,
      background,
      scheduler:
        scheduler === 'priority'
          ? { type: scheduler, changePoints: 3, stepCount: 30 }
          : { type: scheduler },
      observer: {
        onMessage: ({ target, message: { kind } }) => {
          const isRequest = kind === MessageKind.ClientGet || kind === MessageKind.ClientPut;
          if (isRequest) this.coordinator = target;
        },
        onCommitted: (node, puts) => {
          for (const { space, record } of puts) {
            if (space !== 'records' || record === null) continue;
            for (const value of valuesOf(record)) this.holdersOf(value).add(node);
          }
        },
      },
    });
    this.rest();
  }

  /** The nodes that ever committed a value. */
  holdersOf(value: string): Set<ActorAddress> {
    const holders = this.committed.get(value) ?? new Set();
    this.committed.set(value, holders);
    return holders;
  }

  put(value: string, coordinator: ActorAddress, w: number): void {
    const { world } = this;
    world.clients[0]!.startPut(
      partitionOf(world.ring, KEY),
      KEY,
      {
        value: bytesOf(value),
        context: this.context,
        preferred: coordinator,
        lastWriterWins: false,
      },
      { ...settingsOf({ n: 3, r: 1, w }), timeoutMs: TIMEOUT_MS },
      ({ context }) => {
        this.context = context ?? [];
        this.outcomes.push({ type: 'stored', copyCount: this.holdersOf(value).size });
      },
      this.onFailed,
    );
  }

  get(r: number): void {
    const { world } = this;
    world.clients[0]!.startGet(
      partitionOf(world.ring, KEY),
      KEY,
      'all',
      { ...settingsOf({ n: 3, r, w: 1 }), timeoutMs: TIMEOUT_MS },
      ({ record }) => {
        if (record !== null) this.context = contextOf(decodeVersionSet(record));
        this.outcomes.push({ type: 'read', values: record === null ? [] : valuesOf(record) });
      },
      this.onFailed,
    );
  }

  private readonly onFailed = ({ definite }: RingletError): void => {
    this.outcomes.push({ type: 'failed', isDefinite: definite });
  };

  /** Runs until the cluster is idle, and returns the outcomes since the previous call. */
  rest(): Outcome[] {
    const { world } = this;
    world.runUntil(world.nowMs + REST_MS, () => world.isAtRest);
    return this.outcomes.splice(0);
  }

  /** Runs `count` steps. Returns `false` if all messages were processed in fewer steps. */
  takeSteps(count: number): boolean {
    const { world } = this;
    const end = world.stepCount + count;
    world.runUntil(world.nowMs + MESSAGES_MS, () => world.stepCount >= end);
    return world.stepCount >= end;
  }

  cut(source: ActorAddress, targets: readonly ActorAddress[]): void {
    if (targets.length === 0) return;
    this.world.applyNetwork({ type: 'block', sources: [source], targets });
  }

  kill(node: ActorAddress): void {
    if (this.world.isUp(node)) this.world.crash(node);
  }

  heal(): void {
    this.world.applyNetwork({ type: 'heal' });
  }

  restart(node: ActorAddress): void {
    this.heal();
    if (!this.world.isUp(node)) this.world.restart(node);
  }

  /** Returns the values that each node stores. */
  held(): string[][] {
    return this.world.recordsOf(partitionOf(this.world.ring, KEY), KEY).map(({ record }) => {
      if (record === CORRUPT)
        throw new Error('a record is corrupt although no corruption was injected');
      return record === null ? [] : valuesOf(record);
    });
  }
}

function valuesOf(record: Uint8Array): string[] {
  const siblings = siblingsOf(decodeVersionSet(record));
  return siblings.map(({ value }) => (value === null ? '' : decoder.decode(value)));
}

/** Every subset of some nodes. */
function subsetsOf(nodes: readonly ActorAddress[]): ActorAddress[][] {
  const [first, ...others] = nodes;
  if (first === undefined) return [[]];
  return subsetsOf(others).flatMap((subset) => [subset, [first, ...subset]]);
}

interface Order {
  readonly seed: number;
  readonly scheduler: SchedulerOptions['type'];
}

const orders: readonly Order[] = [
  { seed: 1, scheduler: 'ordered' },
  { seed: 2, scheduler: 'random' },
  { seed: 4, scheduler: 'priority' },
];

/** An upper bound on the steps of one request. */
const STEP_COUNT_MAX = 200;

/** When a coordinator dies, and which of its messages arrive. */
interface Death extends Order {
  readonly steps: number;
  /** Nodes that its messages do not reach. */
  readonly lost: readonly ActorAddress[];
}

/**
 * The problems of one run, as text. The test runner's assertions are too slow for thousands of
 * runs.
 */
class Findings {
  readonly all: string[] = [];
  label = '';

  same(actual: unknown, expected: unknown): void {
    const [found, wanted] = [JSON.stringify(actual), JSON.stringify(expected)];
    if (found !== wanted) this.all.push(`${this.label}: ${found}, expected ${wanted}`);
  }
}

/**
 * Runs `check` for every event order and every subset of `targets` as lost. The crash moves one
 * step later each time, until `check` reports that the request completed before it.
 */
function forEveryDeath(
  targets: readonly ActorAddress[],
  check: (death: Death, findings: Findings) => boolean,
): string[] {
  const findings = new Findings();
  // A world disables nondeterministic globals on every run. Doing that once halves the test time.
  withForbiddenGlobals(() => {
    for (const order of orders) {
      for (const lost of subsetsOf(targets)) {
        for (let steps = 0, isDone = false; !isDone; steps++) {
          const { scheduler, seed } = order;
          findings.label = `${scheduler} ${seed}: dies after ${steps} steps, cut off from [${lost}]`;
          if (steps > STEP_COUNT_MAX)
            throw new Error(`${findings.label}: the step limit was exceeded`);
          isDone = check({ ...order, steps, lost }, findings);
        }
      }
    }
  });
  return findings.all;
}

for (const w of [1, 2, 3]) {
  for (const down of [null, c]) {
    const title = down === null ? `W=${w}` : `W=${w}, one replica down`;
    test(`a write's reported outcome matches the replicas if its coordinator crashes at any step: ${title} [slow]`, (t) => {
      const seen = new Set<string>();
      const targets = down === null ? [b, c] : [b];
      const found = forEveryDeath(targets, ({ seed, scheduler, steps, lost }, findings) => {
        const rig = new Rig(seed, scheduler);
        rig.put('old', b, 3);
        findings.same(rig.rest(), [{ type: 'stored', copyCount: 3 }]);
        if (down !== null) rig.kill(down);
        rig.rest();
        rig.cut(a, lost);
        rig.put('new', a, w);
        const hasDied = rig.takeSteps(steps);
        rig.kill(a);
        const outcomes = rig.rest();
        if (down !== null) rig.restart(down);
        rig.restart(a);
        rig.rest();
        const expected = rig.held().flat().includes('new') ? 'new' : 'old';

        rig.get(4 - w);
        const [read] = rig.rest();
        const [outcome] = outcomes;
        findings.same(outcomes.length, 1);
        if (outcome?.type === 'stored') {
          findings.same(outcome.copyCount >= w, true);
          findings.same(read, { type: 'read', values: ['new'] });
        }
        const isDefinite = outcome?.type === 'failed' && outcome.isDefinite;
        if (isDefinite) findings.same(rig.holdersOf('new').size, 0);
        findings.same(rig.held(), [[expected], [expected], [expected]]);
        findings.same(rig.world.failures.length, 0);
        seen.add(`${outcome?.type}${isDefinite ? ' for certain' : ''}, ${expected}`);
        return !hasDied;
      });
      t.deepEqual(found, []);
      const isImpossible = down !== null && w === 3;
      const possible = ['failed, new', 'failed, old', 'stored, new'];
      t.deepEqual([...seen].sort(), isImpossible ? ['failed for certain, old'] : possible);
    });
  }
}

test('read repair: a coordinator crash at any step loses no data, and the next read completes the repair [slow]', (t) => {
  const seen = new Set<string>();
  const found = forEveryDeath([a, b, c], ({ seed, scheduler, steps, lost }, findings) => {
    const rig = new Rig(seed, scheduler);
    rig.put('old', b, 3);
    rig.rest();
    rig.cut(a, [c]);
    rig.put('new', a, 2);
    findings.same(rig.rest(), [{ type: 'stored', copyCount: 2 }]);
    rig.heal();
    rig.get(2);
    const { coordinator } = rig;
    const others = lost.filter((node) => node !== coordinator);
    rig.cut(coordinator, others);
    const hasDied = rig.takeSteps(steps);
    rig.kill(coordinator);
    const outcomes = rig.rest();
    rig.restart(coordinator);
    rig.rest();

    const [outcome] = outcomes;
    findings.same(outcomes.length, 1);
    if (outcome?.type === 'read') findings.same(outcome.values, ['new']);
    rig.get(2);
    findings.same(rig.rest(), [{ type: 'read', values: ['new'] }]);
    findings.same(rig.held(), [['new'], ['new'], ['new']]);
    findings.same(rig.world.failures.length, 0);
    seen.add(`${outcome?.type} at ${coordinator}`);
    return !hasDied;
  });
  t.deepEqual(found, []);
  // One coordinator has the write and one has missed it. The last writer is too busy to be chosen.
  const possible = [b, c].map((node) => `read at ${node}`);
  t.deepEqual([...seen].sort(), possible);
});

test('a write fails with an indefinite error but survives if its coordinator crashes between commit and replication', (t) => {
  for (const { seed, scheduler } of orders) {
    for (const w of [1, 2, 3]) {
      const label = `${scheduler} ${seed} W=${w}`;
      const rig = new Rig(seed, scheduler);
      rig.put('old', b, 3);
      rig.rest();
      rig.world.disk(a).failCommit(0, 'lost-send');
      rig.put('new', a, w);
      t.deepEqual(rig.rest(), [{ type: 'failed', isDefinite: false }], label);
      t.deepEqual(rig.held(), [['old'], ['old']], label);
      rig.restart(a);
      rig.rest();
      rig.get(3);
      t.deepEqual(rig.rest(), [{ type: 'read', values: ['new'] }], label);
      t.deepEqual(rig.held(), [['new'], ['new'], ['new']], label);
      t.deepEqual(rig.world.failures, [], label);
    }
  }
});
