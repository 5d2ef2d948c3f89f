/**
 * Checks that a request succeeds well before its deadline if its own keys have a responsive quorum
 * (I28). Requests start at the moment of an outage and at later stages of its detection, alongside
 * requests and transactions that have no quorum. A second outage then replaces the first.
 *
 * The check uses a separate world with the default timers and limits, so that only the outage can
 * delay a request. The seed chooses its topology, with 1 to 7 replicas.
 */
import { Prng } from '../../../../lib/core/base/prng.ts';
import { run } from '../../../../lib/core/base/steps.ts';
import { isRingletError, problemOf } from '../../../../lib/core/errors.ts';
import type { SharedRun } from '../../../../lib/simulator/model-host/checkers/checked-run.ts';
import { World } from '../../../../lib/simulator/model-host/world/world.ts';
import { openSequencer } from '../open-sequencer.ts';
import { type Operation, Operations } from './operations.ts';
import { Outage } from './outage.ts';

type AvailabilityRun = Pick<SharedRun, 'plan' | 'report' | 'sometimes'>;

const REPLICA_COUNT_MAX = 7;
const OUTAGE_COUNT = 2;
/**
 * The times after a fault at which requests may start: before anything has noticed it, when nodes
 * count as unresponsive, when they count as down, and when clients probe them again.
 */
const START_TIMES_MS = [0, 1, 300, 600, 1_200, 2_500, 5_200];
/** A request may take this fraction of its timeout. */
const TIMEOUT_FRACTION_MAX = 0.6;

export function checkAvailability(checked: AvailabilityRun): void {
  new AvailabilityCheck(checked).check();
}

class AvailabilityCheck {
  private readonly checked: AvailabilityRun;
  private readonly random: Prng;
  private readonly world: World;
  private readonly operations: Operations;
  /** The operations in flight that must succeed. */
  private readonly required = new Set<Operation>();

  constructor(checked: AvailabilityRun) {
    const { plan, sometimes } = checked;
    this.checked = checked;
    this.random = new Prng(plan.seed).split('availability');
    this.world = drawWorld(plan.seed, this.random);
    const sequencer = openSequencer({
      world: this.world,
      plan,
      sometimes,
      buggify: () => false,
    });
    this.operations = new Operations(this.world, sequencer, this.random);
    // The first use of maps needs the partition of the intents, so it precedes the outages.
    const steps = sequencer.ready(this.operations.mapSettings);
    this.start({ name: 'first use of maps', partitions: [], quorum: 0, steps }, 'without faults');
    this.world.runUntil(100 + this.random.int(1_000));
  }

  check(): void {
    const { world, random } = this;
    for (let number = 1; number <= OUTAGE_COUNT; number++) {
      world.runUntil(Number.MAX_SAFE_INTEGER, () => this.required.size === 0);
      this.playOutage(new Outage(world, random), number);
    }
    world.runUntil(Number.MAX_SAFE_INTEGER, () => this.required.size === 0);
    for (const { error } of world.failures) throw error;
  }

  private playOutage(outage: Outage, number: number): void {
    const { world, random, operations } = this;
    const beganMs = world.nowMs;
    outage.begin();
    const near = world.nameOf(random.pick(outage.responsiveOf(world.nodes)));
    operations.location = random.chance(0.2) ? near : undefined;
    const client = operations.location === undefined ? '' : `, the client is at ${near}`;
    // A lone request must find the faults by itself, whereas requests in a burst affect each other.
    const count = random.pick([1, 3, 12]);
    for (const startMs of START_TIMES_MS.filter((ms) => random.chance(ms === 0 ? 0.8 : 0.3))) {
      world.runUntil(beganMs + startMs);
      const situation = `${startMs} ms into outage ${number} (${outage}${client})`;
      for (const operation of Array.from({ length: count }, () => operations.draw()).flat()) {
        const hasQuorum = this.hasQuorum(operation, outage);
        this.checked.sometimes('availability: an unrelated request has no quorum', !hasQuorum);
        if (hasQuorum) this.start(operation, situation);
        else run(operation.steps, () => {}, rethrowIfUntyped);
      }
    }
  }

  private hasQuorum({ partitions, quorum }: Operation, outage: Outage): boolean {
    const { preferenceLists, config } = this.world;
    return partitions.every(
      (partition) =>
        outage.responsiveOf(preferenceLists.of(partition, config.replication.n)).length >= quorum,
    );
  }

  /** Starts an operation that must succeed in time. */
  private start(operation: Operation, situation: string): void {
    const { world, required } = this;
    const { replication, requestTimeoutMs } = world.config;
    const fail = (problem: string) => {
      if (!required.delete(operation)) return;
      this.checked.report(
        'I28 availability',
        `in a separate cluster of ${world.nodes.length} nodes with N=${replication.n}, the ${operation.name} began ${situation} and ${problem}`,
      );
    };
    required.add(operation);
    const allowedMs = requestTimeoutMs * TIMEOUT_FRACTION_MAX;
    world.at(world.nowMs + allowedMs, () => fail(`had not succeeded after ${allowedMs} ms`));
    run(
      operation.steps,
      () => required.delete(operation),
      (error) => fail(`failed: ${problemOf(error)}`),
    );
  }
}

function drawWorld(seed: number, random: Prng): World {
  const n = 1 + random.int(REPLICA_COUNT_MAX);
  const nodes = n + random.pick([0, 0, 1, 2, 2]);
  const hasZones = nodes >= 3 && random.chance(0.2);
  return new World({
    seed,
    nodes,
    threads: Math.min(nodes, random.pick([1, 2, 4])),
    partitions: 16,
    replication: { n, r: 1, w: 1 },
    ...(hasZones && { zones: 3, zoneLatencyMs: random.pick([0, 10]) }),
    // The longest delay turns hedged reads off.
    hedgeAfterMs: random.pick(['auto', 'auto', 'auto', 20, 60_000] as const),
    clients: 2,
    syncMs: random.pick([0, 1]),
    readsDirectly: random.chance(0.8),
  });
}

function rethrowIfUntyped(error: unknown): void {
  if (!isRingletError(error)) throw error;
}
