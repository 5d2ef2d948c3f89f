/**
 * The bulk run of a seed, which checks the calls on many items under the faults of its plan:
 * `updateMany` and `drop` (I29, `bulk-workload.ts`), scans, queries and counts (I33,
 * `range-workload.ts`), snapshots and transactions (I34, `isolation-workload.ts`), unique indexes
 * (I35, `unique-workload.ts`), and the rules of a client's calls (I36, `rules-workload.ts`). These calls use promises, and `runSeed` is synchronous, so `ringlet sim` runs
 * each workload afterward in a separate cluster (`play-workload.ts`).
 *
 * Every workload also checks intents and deferred writes (I39, `deferred-checker.ts`).
 *
 * The last workload checks the latency of unrelated calls (I37, `bystander-workload.ts`). Random faults would
 * distort that latency, so it takes only the seed from the plan.
 *
 * Invariant: a run depends only on its plan. Hooks do not affect it.
 */

import { Prng } from '../../../lib/core/base/prng.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { messageOf } from '../../../lib/core/errors.ts';
import type { FaultModel } from '../../../lib/simulator/model-host/faults/fault-model.ts';
import { fitPlan, type Plan } from '../../../lib/simulator/model-host/plan/plan.ts';
import { memberCountMinOf } from '../../../lib/simulator/model-host/plan/resize.ts';
import { RandomFaults } from '../../../lib/simulator/model-host/random-faults.ts';
import { RecordedWorld } from '../../../lib/simulator/model-host/recorded-world.ts';
import { VirtualTime } from '../../../lib/simulator/model-host/virtual-time.ts';
import {
  joinObservers,
  type WorldObserver,
} from '../../../lib/simulator/model-host/world/observers.ts';
import { World } from '../../../lib/simulator/model-host/world/world.ts';
import { checkCollected, DEFERRED_CHECKER } from '../checkers/deferred-checker.ts';
import { itemCacheOf } from '../plan/item-cache.ts';
import { mapSessionsOf, mapTimeoutOf, queuedSyncMsOf } from '../plan/map-limits.ts';
import {
  type RunHooks,
  type SeedReport,
  type Violation,
  worldOptionsOf,
} from '../swarm/run-seed.ts';
import { SwarmProbe } from '../swarm/swarm-probe.ts';
import { timeOf } from './bulk-time.ts';
import { drawScenario } from './bystander-scenario.ts';
import { BYSTANDER_CHECKER } from './bystander-workload.ts';
import {
  type Faults,
  playRounds,
  playSteps,
  RULES_CHECKER,
  runMsMaxOf,
  WORKLOADS,
  type WorkloadKind,
} from './play-workload.ts';
import { keyTypeOfSeed, variantsOf } from './query-variants.ts';
import { recoverySteps } from './recovery-steps.ts';
import { runBystanders } from './run-bystanders.ts';
import type { WorkloadOptions } from './workload.ts';
import { WorldDeployment } from './world-deployment.ts';

/** True if the violations of a checker come from a bulk run. */
export function isBulkChecker(checker: string): boolean {
  return checker === DEFERRED_CHECKER || RUNS.some(([name]) => name === checker);
}

export type BulkReport = Pick<SeedReport, 'violation' | 'fingerprint' | 'sometimes'>;

/** Faults are injected for this long, or for the plan's duration if that is shorter. */
const FAULTS_MS_MAX = 4_000;
const PARTITION_COUNT_MAX = 16;
/** The number of recent faults and calls that are listed in a violation's timeline. */
const LINE_COUNT_MAX = 24;

/**
 * The coverage counters that a bulk run reports. The main run must reach the other states of the nodes itself, but it
 * makes no counts.
 */
const REPORTED = [
  /^(bulk|history|holds|isolation|pipeline|ranges|reservations|row cache|rules|unique): /,
  /^tombstone GC: an intent /,
  /^(client|coordinator): .*\ba (direct )?count\b/,
];

type Run = (plan: Plan, hooks: Omit<RunHooks, 'breakAtStep'>) => Promise<BulkReport>;

const RUNS: readonly (readonly [checker: string, run: Run])[] = [
  ...WORKLOADS.map((kind): [string, Run] => [
    kind.checker,
    (plan, hooks) => runWorkload(kind, bulkPlanOf(plan, kind), hooks),
  ]),
  [BYSTANDER_CHECKER, ({ seed }, hooks) => runBystanders(drawScenario(seed), hooks)],
];

/**
 * Runs the workloads with the faults of a plan. A violation is returned, not thrown.
 *
 * @param invariants Selects workloads by their invariants, such as `I34`. By default, all of them run.
 */
export function runBulkSeed(
  given: Plan,
  hooks: Omit<RunHooks, 'breakAtStep'> = {},
  invariants?: readonly string[],
): Promise<BulkReport> {
  const runs = RUNS.map(([checker, run]) => [checker, () => run(given, hooks)] as const);
  return runSelected(runs, invariants);
}

/** Runs the selected workloads up to the first violation, and joins their reports. */
export async function runSelected(
  runs: readonly (readonly [checker: string, run: () => Promise<BulkReport>])[],
  invariants: readonly string[] | undefined,
): Promise<BulkReport> {
  const sometimes: Record<string, number> = {};
  let fingerprint = '';
  for (const [checker, run] of runs) {
    if (invariants?.some((name) => checker.startsWith(`${name} `)) === false) continue;
    const report = await run();
    fingerprint += report.fingerprint;
    for (const [id, count] of Object.entries(report.sometimes))
      sometimes[id] = (sometimes[id] ?? 0) + count;
    if (report.violation !== null) return { violation: report.violation, fingerprint, sometimes };
  }
  return { violation: null, fingerprint, sometimes };
}

async function runWorkload(
  { checker, Workload, timeoutFactor }: WorkloadKind,
  plan: Plan,
  hooks: Omit<RunHooks, 'breakAtStep'>,
): Promise<BulkReport> {
  const random = new Prng(plan.seed).split(checker);
  const probe = new SwarmProbe(random.split('probe'), plan.buggify);
  const lines: string[] = [];
  let violation: Violation | null = null;
  const report = (message: string, timeline: readonly string[] = [], name = checker) => {
    const story = [...lines.slice(-LINE_COUNT_MAX), ...timeline];
    violation ??= {
      checker: name,
      message,
      step: world.stepCount,
      timeMs: world.nowMs,
      story,
    };
  };
  const log = (line: string) => {
    lines.push(`${world.nowMs.toFixed(3)} ms  ${line}`);
    hooks.trace?.(line);
  };
  let model!: FaultModel;
  const faults = new RandomFaults({
    plan,
    links: {},
    log,
    checksPeers: !plan.isWithinModel,
    onWorld: (_, created) => {
      model = created;
    },
    onModelExceeded: () => {},
    onWrongOpen: report,
  });
  const onViolation = (problem: string | null): void => {
    if (problem !== null) report(problem, [], DEFERRED_CHECKER);
  };
  const collections: WorldObserver = {
    onCommitted: (_, puts) => onViolation(checkCollected(world, puts)),
  };
  const observer = joinObservers([faults.observer, collections, hooks.observer]);
  const world: World = new World({ ...worldOptionsOf(plan), probe, observer });
  hooks.onWorld?.(world);
  faults.attach(world);
  const virtual: VirtualTime = new VirtualTime(world, () => virtual.restartRounds());
  const time = timeOf(world, virtual);
  // The rules require all writes of a burst to succeed. The other workloads retry those that time out.
  const queuedMs = checker === RULES_CHECKER ? queuedSyncMsOf(plan) : 0;
  const requestTimeoutMs = timeoutFactor * (mapTimeoutOf(plan, world.config) + queuedMs);
  const cache = itemCacheOf(plan);
  const shared = { time, random, requestTimeoutMs, log };
  const deployment = new WorldDeployment({
    ...shared,
    recorded: new RecordedWorld(world, null, () => virtual.restartRounds(), true),
    cache,
    probe,
    ignoresFaults: random.chance(0.75),
    onEnded: () => virtual.recordCompletion(),
  });
  deployment.onViolation = onViolation;
  const options: WorkloadOptions = {
    ...shared,
    deployment,
    variants: variantsOf(plan.seed, random),
    keyType: keyTypeOfSeed(plan.seed),
    cacheBytes: cache.itemCache!.bytesMax,
    report,
    sometimes: (id, condition) => probe.sometimes(id, condition),
  };
  let workload = new Workload(options);
  const injected: Faults = {
    durationMs: Math.min(plan.durationMs, FAULTS_MS_MAX),
    mayDestroyItems: !plan.isWithinModel,
    start: () => faults.start(),
    heal() {
      probe.isOn = false;
      faults.heal();
      if (!plan.isWithinModel) faults.acceptLosses();
    },
    beforeRetry() {
      // An fsync that started before the faults were healed can stop its node afterward.
      if (!world.nodes.every((node) => world.isUp(node))) faults.heal();
      // A real host announces each new ring. Without that, the client could wait for a removed node.
      world.tellClients();
    },
  };
  const play = async (): Promise<void> => {
    await playRounds(workload, injected, options);
    if (model.mayRevertItems) {
      if (!(await playSteps(recoverySteps(deployment, options), injected, options))) return;
      model.recordRecovery();
      workload = new Workload(options);
    }
    await playSteps(workload.finalSteps(), injected, options);
  };
  try {
    await virtual.settle(play(), runMsMaxOf(requestTimeoutMs));
    for (const { error } of world.failures) throw error;
    // Once a loss is accepted, items may have reverted to older values.
    if (!model.mayRevertItems) workload.check();
  } catch (error) {
    report(messageOf(error), error instanceof Error ? [error.stack ?? ''] : []);
  }
  const counts = [...probe.counts].filter(([id]) => REPORTED.some((pattern) => pattern.test(id)));
  return { violation, fingerprint: world.fingerprint, sometimes: Object.fromEntries(counts) };
}

/** Adapts a plan to the majorities of a map, and to what a workload can check. */
function bulkPlanOf(
  plan: Plan,
  { nodeCountMax, checker, allowsDisks, allowsLosses }: WorkloadKind,
): Plan {
  const nodes = Math.min(plan.nodes, nodeCountMax);
  const small = fitPlan({
    ...plan,
    nodes,
    ...(!(allowsDisks && nodes === plan.nodes) && { disks: 0 }),
  });
  const w = Math.floor(Math.min(small.n, small.nodes, memberCountMinOf(small)) / 2) + 1;
  const { clientSentCountMax, clientHeldCountMax, coordinatorCountMax } = defaultLimits;
  // The rules promise that calls wait instead of failing, which needs the client's queue.
  const lacksQueue = checker === RULES_CHECKER && plan.clientHeldCountMax === 0;
  const allowsMaps = mapSessionsOf({ ...plan, mapSessions: 1 }) > 0 && !lacksQueue;
  return fitPlan({
    ...small,
    ...(!allowsMaps && { clientSentCountMax, clientHeldCountMax, coordinatorCountMax }),
    clients: 1,
    partitions: Math.min(plan.partitions, PARTITION_COUNT_MAX),
    isWithinModel: plan.isWithinModel || !allowsLosses,
    // Maps ignore R, but it keeps the cluster from shrinking to a size with a smaller majority.
    r: Math.max(small.r, small.w),
    w,
    dw: w,
  });
}
