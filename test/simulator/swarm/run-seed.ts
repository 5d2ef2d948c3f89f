/**
 * Runs the built-in workload for one seed (Dynamo §2.3, §4). Start reading the simulator here.
 *
 * @example
 * const { violation, fingerprint } = runSeed(drawPlan(7));
 * // violation is null, or has the violated invariant, its time and the key's timeline.
 *
 * A run has three phases:
 *
 * 1. **Safety.** Sessions read and write (`workload.ts`) while the nemesis injects faults
 *    (`lib/simulator/model-host/faults/`). The invariants that must hold despite faults are checked continuously: no
 *    value is invented, requests complete, and limits are respected.
 * 2. **Recovery.** All faults are healed, and the nodes repair their replicas on their own. The
 *    replicas must converge, and no acknowledged write may be lost. If nodes stay down because too
 *    much is lost, the loss is accepted first. A plan can have several rounds
 *    of these first two phases. Afterward, one node is isolated, and the others must continue
 *    without it (`isolated-node.ts`).
 * 3. **Liveness.** All but a few nodes fail permanently, and the survivors must serve every request
 *    for which they form a quorum (`liveness.ts`). In a plan with shared disks, one whole disk
 *    fails instead (`lost-disk.ts`).
 *
 * A plan with zone latency is first checked without any faults (`healthy-zones.ts`). Each run ends
 * with outages of a minority in a separate cluster (`availability/`). A plan with more than nine nodes
 * also checks failure detection and gossip in a large cluster (`large-cluster.ts`).
 *
 * The oracle and the other checkers are in `lib/simulator/model-host/checkers/`.
 *
 * Invariant: a run depends only on its plan. Hooks do not affect it.
 */

import type { PartitionId } from '../../../lib/core/base/address.ts';
import { hashKey } from '../../../lib/core/base/hash.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { messageOf } from '../../../lib/core/errors.ts';
import { describeAddress, describeKey } from '../../../lib/core/protocol/describe.ts';
import { partitionOfHash } from '../../../lib/core/ring/ring.ts';
import { DotBinder } from '../../../lib/simulator/model-host/checkers/dot-binder.ts';
import { Oracle } from '../../../lib/simulator/model-host/checkers/oracle.ts';
import {
  FaultModel,
  type PartitionReplicas,
} from '../../../lib/simulator/model-host/faults/fault-model.ts';
import { linkSettingsOf } from '../../../lib/simulator/model-host/faults/link-faults.ts';
import { Nemesis } from '../../../lib/simulator/model-host/faults/nemesis.ts';
import { isRingKind } from '../../../lib/simulator/model-host/faults/ring-faults.ts';
import {
  diskModelOf,
  SharedDiskFaults,
} from '../../../lib/simulator/model-host/faults/shared-disk-faults.ts';
import {
  type LocatedKey,
  type PlannedKey,
  planKeys,
} from '../../../lib/simulator/model-host/plan/buckets.ts';
import { hasDisks, nodesOnDisksOf } from '../../../lib/simulator/model-host/plan/disks.ts';
import {
  clusterOptionsOf,
  type FaultKind,
  type Plan,
} from '../../../lib/simulator/model-host/plan/plan.ts';
import { memberCountMinOf } from '../../../lib/simulator/model-host/plan/resize.ts';
import { zoneOptionsOf } from '../../../lib/simulator/model-host/plan/zones.ts';
import { withForbiddenGlobals } from '../../../lib/simulator/model-host/world/forbidden-globals.ts';
import { joinObservers } from '../../../lib/simulator/model-host/world/observers.ts';
import { schedulerOf } from '../../../lib/simulator/model-host/world/planned-scheduler.ts';
import {
  type NodeEvent,
  World,
  type WorldObserver,
  type WorldOptions,
} from '../../../lib/simulator/model-host/world/world.ts';
import { Invariants } from '../checkers/invariants.ts';
import { mapSessionsOf } from '../plan/map-limits.ts';
import { checkAvailability } from './availability/availability.ts';
import { checkHealthyZones } from './healthy-zones.ts';
import { checkIsolatedNode } from './isolated-node.ts';
import { checkLargeCluster } from './large-cluster.ts';
import { checkLiveness } from './liveness.ts';
import { checkLostDisk } from './lost-disk.ts';
import { MapWrites, mapPartitionsOf } from './map-writes.ts';
import { SwarmProbe } from './swarm-probe.ts';
import { Workload } from './workload.ts';

/** A violation of one of Ringlet's guarantees that was found in a run. */
export interface Violation {
  /**
   * The name of the consistency check that failed. For example, `I1 lost write` is the check that
   * no acknowledged write is lost.
   */
  readonly checker: string;
  /** A one-line description of the violation. */
  readonly message: string;
  /** The simulation step at which the violation was found. */
  readonly step: number;
  /** The virtual time at which the violation was found, in milliseconds. */
  readonly timeMs: number;
  /** The timeline of recent faults and of the affected key, one event per line, newest last. */
  readonly story: readonly string[];
}

/** The result of {@link runSeed}. */
export interface SeedReport {
  /** The plan that was run. */
  readonly plan: Plan;
  /** The first violation, which ended the run, or `null` if there was none. */
  readonly violation: Violation | null;
  /**
   * A hash of everything that happened in the run, as 16 hexadecimal digits. The same plan always
   * gives the same fingerprint.
   */
  readonly fingerprint: string;
  /**
   * The number of simulation steps. In one step, a thread processes a batch of messages and timers,
   * or the network delivers one message.
   */
  readonly stepCount: number;
  /** The number of messages that the network let through, including those of clients. */
  readonly messageCount: number;
  /** The duration of the run, in milliseconds of virtual time. */
  readonly simulatedMs: number;
  /** The number of successful reads. */
  readonly reads: number;
  /** The number of acknowledged writes. */
  readonly acknowledgedWrites: number;
  /** The number of successful writes to map items. */
  readonly itemChanges: number;
  /** The number of successful transactions that wrote several map items atomically. */
  readonly itemTransactions: number;
  /** The number of writes that failed and were definitely not applied. */
  readonly failedWrites: number;
  /** The number of writes that failed but may still have been applied. */
  readonly indefiniteWrites: number;
  /**
   * The number of acknowledged writes that were lost. It is 0 unless a bucket uses
   * last-writer-wins, or the faults exceeded what the quorum settings can tolerate.
   */
  readonly lostWrites: number;
  /**
   * The number of acknowledged writes that were lost because last-writer-wins conflict resolution
   * kept another write instead. They are included in `lostWrites`.
   */
  readonly lostToLaterWriter: number;
  /** The number of reads that missed a value that their session had already written or read. */
  readonly staleReads: number;
  /** The number of faults of each kind that were actually injected. */
  readonly faults: Readonly<Partial<Record<FaultKind, number>>>;
  /**
   * Test coverage counters. Each key describes a rare situation in Ringlet's code, and its value is
   * the number of times that the run reached it.
   */
  readonly sometimes: Readonly<Record<string, number>>;
}

/**
 * Hooks for observing a run of {@link runSeed}, or for stopping it early. They do not affect what
 * happens in the run.
 */
export interface RunHooks {
  /** For internal use. Receives structured events as they happen in the simulation. */
  readonly observer?: WorldObserver;
  /** For internal use. Called with the simulation engine before its first step. */
  readonly onWorld?: (world: World) => void;
  /** Stops the run just before the step with this number. */
  readonly breakAtStep?: number;
  /** Called with one line of text for each injected fault and each request of a session. */
  readonly trace?: (line: string) => void;
}

/**
 * Runs Ringlet's built-in workload with the faults of a plan, and checks Ringlet's guarantees. A
 * violation is returned in the report, not thrown.
 *
 * @example const { violation, fingerprint } = runSeed(drawPlan(7));
 */
export function runSeed(plan: Plan, hooks: RunHooks = {}): SeedReport {
  return new Run(plan, hooks).execute();
}

/** The number of recent faults that are listed at the start of a violation's timeline. */
const FAULT_LINE_COUNT_MAX = 24;
/**
 * The interval between checks of the invariants that must always hold, in milliseconds of virtual
 * time.
 */
const CHECK_EVERY_MS = 50;

class Run {
  private readonly plan: Plan;
  private readonly hooks: RunHooks;
  private readonly keys: readonly PlannedKey[];
  private readonly lastWriterKeys: ReadonlySet<string>;
  private readonly probe: SwarmProbe;
  private readonly oracle: Oracle;
  private readonly dots: DotBinder;
  private world: World | null = null;
  private maps: MapWrites | null = null;
  private nemesis: Nemesis | null = null;
  private diskFaults: SharedDiskFaults | null = null;
  private invariants: Invariants | null = null;
  private violation: Violation | null = null;
  private readonly recentFaults: string[] = [];

  constructor(plan: Plan, hooks: RunHooks) {
    this.plan = plan;
    this.hooks = hooks;
    this.keys = planKeys(plan);
    const lastWriterKeys = this.keys.filter(({ bucket }) => bucket.lastWriterWins);
    this.lastWriterKeys = new Set(lastWriterKeys.map(({ key }) => key));
    this.probe = new SwarmProbe(this.split('probe'), plan.buggify);
    this.oracle = new Oracle({
      lastWriterWins: (key) => this.lastWriterKeys.has(key),
      report: ({ checker, key, message, story }) =>
        this.report(checker, `${describeKey(key as LocatedKey['key'])}: ${message}`, story),
    });
    this.dots = new DotBinder(this.oracle);
  }

  private split(concern: string): Prng {
    return new Prng(this.plan.seed).split(concern);
  }

  execute(): SeedReport {
    try {
      this.play();
    } catch (error) {
      this.report('assertion', messageOf(error), stackOf(error));
    }
    return this.summary();
  }

  private play(): void {
    const world = this.openWorld();
    // Disabling the nondeterministic globals (clocks, timers and random numbers) once for the whole
    // run is faster than doing so in each of thousands of calls into the simulation.
    withForbiddenGlobals(() => this.playIn(world));
  }

  private playIn(world: World): void {
    const { plan } = this;
    const keys = this.keys.map((planned) => locate(world, planned));
    const model = this.createModel(world, keys);
    const report = (checker: string, message: string) => this.report(checker, message, []);
    const sometimes = (id: string, condition: boolean) => this.probe.sometimes(id, condition);
    const isOver = () => this.isOver;
    const { oracle, dots } = this;
    const shared = {
      world,
      plan,
      keys,
      oracle,
      acknowledgedItems: new Map(),
      model,
      report,
      sometimes,
      buggify: (site: string) => this.probe.buggify(site),
      isOver,
    };
    const log = this.hooks.trace ?? null;
    const workload = new Workload({ ...shared, dots, random: this.split('sessions'), log });
    const nemesis = new Nemesis({
      world,
      plan,
      model,
      random: this.split('nemesis'),
      log: (line) => this.log(line),
      onWrongOpen: (message) => report('I6 identity', message),
      checksPeers: true,
    });
    const maps = new MapWrites(shared, this.split('maps'));
    const invariants = new Invariants({
      ...shared,
      restartStopped: () => nemesis.restartStopped(),
      advanceRing: () => nemesis.ring.advance(),
    });
    this.maps = maps;
    this.nemesis = nemesis;
    this.invariants = invariants;
    if (hasDisks(plan)) {
      this.diskFaults = new SharedDiskFaults(nemesis.scope, this.split('shared disks'), sometimes);
    }
    invariants.checkStart();
    checkHealthyZones(shared);
    const random = this.split('liveness');
    // In half of the runs, the final liveness check starts right after the faults are healed,
    // without waiting for the replicas to converge.
    const hasRecovery = random.chance(0.5) || hasDisks(plan);
    for (let round = 1; round <= plan.rounds && !this.isOver; round++) {
      this.playRound(world, nemesis, workload, maps);
      if (this.isOver || (round === plan.rounds && !hasRecovery)) break;
      invariants.checkAtRest();
      if (model.needsRecovery) maps.exit();
      model.recordRecovery();
      if (!this.isOver) maps.check(true);
    }
    if (this.isOver) return;
    if (hasRecovery) {
      const log = (line: string) => this.log(line);
      checkIsolatedNode({ ...shared, workload, random: this.split('cut off'), log });
      if (this.isOver) return;
    }
    sometimes('liveness: the survivors continue without a recovery phase', !hasRecovery);
    const kill = nemesis.killPermanently.bind(nemesis);
    const restartStopped = nemesis.restartStopped.bind(nemesis);
    const last = {
      ...shared,
      workload,
      random,
      kill,
      restartStopped,
      hasPendingRingChange: nemesis.ring.hasPendingChange,
      log: (line: string) => this.log(line),
    };
    if (hasDisks(plan)) checkLostDisk(last, maps);
    else checkLiveness(last);
    if (!this.isOver) checkAvailability(shared);
    if (!this.isOver) checkLargeCluster(shared);
  }

  /** Runs one round of the workloads under fault injection, and then heals all faults. */
  private playRound(world: World, nemesis: Nemesis, workload: Workload, maps: MapWrites): void {
    const endMs = world.nowMs + this.plan.durationMs / this.plan.rounds;
    this.probe.isOn = this.plan.buggify;
    nemesis.start(endMs);
    this.diskFaults?.start();
    workload.start(endMs);
    maps.start(endMs);
    const check = () => {
      this.invariants?.checkRunning();
      if (world.nowMs + CHECK_EVERY_MS < endMs) world.at(world.nowMs + CHECK_EVERY_MS, check);
    };
    check();
    world.runUntil(endMs, () => this.isOver);
    if (this.isOver) return;
    this.probe.isOn = false;
    workload.stop();
    nemesis.heal();
    maps.check(false);
    if (this.isOver || !nemesis.acceptLosses()) return;
    this.probe.sometimes('world: a cluster does not open until its loss is accepted', true);
    maps.exit();
  }

  /**
   * True if the run must stop: a violation was found, a node failed because of a bug, or
   * `breakAtStep` was reached.
   */
  private get isOver(): boolean {
    const { world, violation } = this;
    if (violation !== null) return true;
    if (world === null) return false;
    const failure = world.failures[0];
    if (failure !== undefined) {
      const { node, error } = failure;
      const message = `${describeAddress(node)} failed: ${messageOf(error)}`;
      this.report('assertion', message, stackOf(error));
      return true;
    }
    const { breakAtStep } = this.hooks;
    return breakAtStep !== undefined && world.stepCount + 1 >= breakAtStep;
  }

  private openWorld(): World {
    const { plan, hooks, probe } = this;
    const own = this.createObserver();
    const observer = hooks.observer === undefined ? own : joinObservers([own, hooks.observer]);
    const world = new World({ ...worldOptionsOf(plan), probe, observer });
    this.world = world;
    hooks.onWorld?.(world);
    return world;
  }

  private createModel(world: World, keys: readonly LocatedKey[]): FaultModel {
    const { isWithinModel, faults } = this.plan;
    const partitions = partitionReplicasOf(
      world,
      [...keys, ...this.itemsOf(world)],
      faults.some(isRingKind),
    );
    const onModelExceeded = (partition: PartitionId) => {
      for (const located of keys) {
        if (located.partition === partition)
          this.oracle.waive(
            'faults destroyed more replicas than the quorums tolerate',
            located.key,
          );
      }
    };
    const replicaCountMin = Math.min(...keys.map(({ bucket }) => bucket.replication.n));
    const disks = diskModelOf(world, this.plan, replicaCountMin);
    const onRollback = () => this.oracle.recordRollback();
    return new FaultModel({ isWithinModel, partitions, onModelExceeded, onRollback, ...disks });
  }

  /**
   * Describes the map's items for the fault model. Each is written to a strict majority of its
   * replica nodes.
   */
  private itemsOf(world: World): readonly ModelledKey[] {
    if (mapSessionsOf(this.plan) === 0) return [];
    const { replication } = world.config;
    const { n, nodes } = this.plan;
    const w = Math.floor(Math.min(n, nodes, memberCountMinOf(this.plan)) / 2) + 1;
    const bucket = { replication, isStrict: true, syncedCountMin: w, countsUnsynced: false };
    return mapPartitionsOf(world.ring).map((partition) => ({ partition, bucket }));
  }

  // ---------------------------------------------------- Observing the run and reporting violations

  /**
   * Creates the run's own observer. It observes links only if the plan has link faults, because
   * that slows down the world.
   */
  private createObserver(): WorldObserver {
    return {
      onMessage: (envelope) => this.invariants?.onMessage(envelope),
      ...(linkSettingsOf(this.plan) !== null && {
        onVerdict: (event) => this.nemesis?.onVerdict(event),
      }),
      onCommitted: (node, puts) => {
        if (this.world !== null) this.dots.onCommitted(this.world, node, puts);
        this.invariants?.onCommitted(puts);
      },
      onNode: (event) => {
        this.nemesis?.onNode(event);
        this.countOpening(event);
      },
    };
  }

  private countOpening(event: NodeEvent): void {
    if (event.type !== 'started') return;
    const { status } = event.report;
    this.probe.sometimes('world: a store is recovered', status === 'recovered');
    this.probe.sometimes('world: a store is rolled back', status === 'rolled-back');
    this.probe.sometimes('world: a store is quarantined', status === 'quarantined');
    this.probe.sometimes('world: a store is suspect', status === 'suspect');
  }

  private log(line: string): void {
    const timeMs = this.world?.nowMs ?? 0;
    this.recentFaults.push(`${timeMs.toFixed(3)} ms  ${line}`);
    if (this.recentFaults.length > FAULT_LINE_COUNT_MAX) this.recentFaults.shift();
    this.hooks.trace?.(line);
  }

  /**
   * Records a violation unless there already is one. Later violations are usually consequences of
   * the first.
   */
  private report(checker: string, message: string, story: readonly string[]): void {
    if (this.violation !== null) return;
    const step = this.world?.stepCount ?? 0;
    const timeMs = this.world?.nowMs ?? 0;
    this.violation = { checker, message, step, timeMs, story: [...this.recentFaults, ...story] };
  }

  private summary(): SeedReport {
    const { plan, violation, world, oracle } = this;
    return {
      plan,
      violation,
      fingerprint: world?.fingerprint ?? '',
      stepCount: world?.stepCount ?? 0,
      messageCount: world?.messageCount ?? 0,
      simulatedMs: world?.nowMs ?? 0,
      reads: oracle.reads,
      acknowledgedWrites: oracle.acknowledgedWrites,
      itemChanges: this.maps?.changeCount ?? 0,
      itemTransactions: this.maps?.transactionCount ?? 0,
      failedWrites: oracle.failedWrites,
      indefiniteWrites: oracle.indefiniteWrites,
      lostWrites: oracle.lostWrites,
      lostToLaterWriter: oracle.lostToLaterWriter,
      staleReads: oracle.staleReads,
      faults: Object.fromEntries(this.nemesis?.counts ?? []),
      sometimes: Object.fromEntries(this.probe.counts),
    };
  }
}

function stackOf(error: unknown): string[] {
  return error instanceof Error && error.stack !== undefined ? [error.stack] : [];
}

function locate({ ring }: World, { key, bucket }: PlannedKey): LocatedKey {
  const hash = hashKey(key, ring.hashSeed);
  return { key, bucket, hash, partition: partitionOfHash(ring, hash.high) };
}

/** The properties of a key that determine how many of its replicas faults may destroy. */
interface ModelledKey {
  readonly partition: PartitionId;
  readonly bucket: Pick<
    LocatedKey['bucket'],
    'replication' | 'isStrict' | 'syncedCountMin' | 'countsUnsynced'
  >;
}

/**
 * Returns, for each partition, the nodes that may hold its replicas and the smallest DW of its
 * keys.
 */
function partitionReplicasOf(
  { preferenceLists, nodes, config }: World,
  keys: readonly ModelledKey[],
  hasRingChanges: boolean,
) {
  const replicas = new Map<PartitionId, PartitionReplicas>();
  for (const { partition, bucket } of keys) {
    const owners = preferenceLists.of(partition, bucket.replication.n);
    const own = bucket.isStrict ? owners : nodes;
    const known = replicas.get(partition);
    const syncedCountMin = known?.syncedCountMin ?? bucket.syncedCountMin;
    const holders = known?.holders ?? [];
    const { n } = bucket.replication;
    const isOnMajority =
      bucket.isStrict && n === config.replication.n && 2 * bucket.syncedCountMin > n;
    replicas.set(partition, {
      holders: hasRingChanges ? null : own.length > holders.length ? own : holders,
      syncedCountMin: Math.min(bucket.syncedCountMin, syncedCountMin),
      countsUnsynced: bucket.countsUnsynced || known?.countsUnsynced === true,
      isOnMajority: isOnMajority && known?.isOnMajority !== false,
    });
  }
  return replicas;
}

export function worldOptionsOf(plan: Plan): WorldOptions {
  return {
    ...clusterOptionsOf(plan),
    ...zoneOptionsOf(plan),
    ...(hasDisks(plan) && { nodes: nodesOnDisksOf(plan) }),
    seed: plan.seed,
    clients: plan.clients,
    scheduler: schedulerOf(plan),
    syncMs: plan.syncMs,
    readsDirectly: true,
    directWriteShare: plan.directWriteShare,
  };
}
