/**
 * The bulk run of a seed, which checks the calls on many items under the faults of its plan:
 * `updateMany` and `drop` (I29, `bulk-workload.ts`), scans, queries and counts (I33,
 * `range-workload.ts`), snapshots and transactions (I34, `isolation-workload.ts`), unique indexes
 * (I35, `unique-workload.ts`), and the rules of a client's calls (I36, `rules-workload.ts`). These calls use promises, and `runSeed` is synchronous, so `ringlet sim` runs
 * each workload afterward in a separate cluster. A workload plays a few rounds while faults are
 * injected. The faults are then healed, after which its calls must complete.
 *
 * The last workload checks the latency of unrelated calls (I37, `bystander-workload.ts`). Random faults would
 * distort that latency, so it takes only the seed from the plan.
 *
 * Invariant: a run depends only on its plan. Hooks do not affect it.
 */

import { Prng } from '../../core/base/prng.ts';
import { defaultLimits } from '../../core/config/limits.ts';
import { messageOf } from '../../core/errors.ts';
import { itemCacheOf } from '../plan/item-cache.ts';
import { fitPlan, type Plan } from '../plan/plan.ts';
import { memberCountMinOf } from '../plan/resize.ts';
import { RandomFaults } from '../random-faults.ts';
import { RecordedWorld } from '../recorded-world.ts';
import { mapSessionsOf, mapTimeoutOf } from '../swarm/map-sessions.ts';
import {
  type RunHooks,
  type SeedReport,
  type Violation,
  worldOptionsOf,
} from '../swarm/run-seed.ts';
import { SwarmProbe } from '../swarm/swarm-probe.ts';
import { VirtualTime } from '../virtual-time.ts';
import { joinObservers } from '../world/observers.ts';
import { World } from '../world/world.ts';
import { timeOf } from './bulk-time.ts';
import { BulkWorkload } from './bulk-workload.ts';
import { drawScenario } from './bystander-scenario.ts';
import { BYSTANDER_CHECKER, runBystanders } from './bystander-workload.ts';
import { IsolationWorkload } from './isolation-workload.ts';
import { RangeWorkload } from './range-workload.ts';
import { RulesWorkload } from './rules-workload.ts';
import { UniqueWorkload } from './unique-workload.ts';
import type { Workload, WorkloadOptions } from './workload.ts';

/** The names under which the workloads report all of their violations. */
export const BULK_CHECKER = 'I29 bulk calls';
const RANGE_CHECKER = 'I33 range reads';
const ISOLATION_CHECKER = 'I34 strict serializability';
const UNIQUE_CHECKER = 'I35 unique indexes';
const RULES_CHECKER = 'I36 rules of calls';

/** True if the violations of a checker come from a bulk run. */
export function isBulkChecker(checker: string): boolean {
  return RUNS.some(([name]) => name === checker);
}

export type BulkReport = Pick<SeedReport, 'violation' | 'fingerprint' | 'sometimes'>;

const ROUND_COUNT = 6;
/** No round starts after faults have been injected for this long, or for the plan's duration. */
const FAULTS_MS_MAX = 4_000;
/** The pause before a round is at most this long, so that different faults are active in each. */
const PAUSE_MS_MAX = 400;
/** A larger cluster would spend most of the run on heartbeats and on scans of empty partitions. */
const NODE_COUNT_MAX = 9;
const RANGE_NODE_COUNT_MAX = 5;
const PARTITION_COUNT_MAX = 16;
const RETRY_DELAY_MS = 200;
/** The time within which each final step must succeed once the faults are healed. */
const RECOVERY_MS_MAX = 120_000;
/** A run may last this long, plus this many request timeouts, because some checks wait for those. */
const RUN_MS_MAX = 600_000;
const RUN_TIMEOUT_COUNT = 25;
/** The number of recent faults and calls that are listed in a violation's timeline. */
const LINE_COUNT_MAX = 24;

const WORKLOADS = [
  [BULK_CHECKER, BulkWorkload, NODE_COUNT_MAX],
  [RANGE_CHECKER, RangeWorkload, RANGE_NODE_COUNT_MAX],
  [ISOLATION_CHECKER, IsolationWorkload, RANGE_NODE_COUNT_MAX],
  [UNIQUE_CHECKER, UniqueWorkload, RANGE_NODE_COUNT_MAX],
  [RULES_CHECKER, RulesWorkload, RANGE_NODE_COUNT_MAX],
] as const;

type Run = (plan: Plan, hooks: Omit<RunHooks, 'breakAtStep'>) => Promise<BulkReport>;

const RUNS: readonly (readonly [checker: string, run: Run])[] = [
  ...WORKLOADS.map(([checker, Workload, nodeCountMax]): [string, Run] => [
    checker,
    (plan, hooks) => runWorkload(checker, Workload, bulkPlanOf(plan, nodeCountMax, checker), hooks),
  ]),
  [BYSTANDER_CHECKER, ({ seed }, hooks) => runBystanders(drawScenario(seed), hooks)],
];

/**
 * Runs the workloads with the faults of a plan. A violation is returned, not thrown.
 *
 * @param invariants Selects workloads by their invariants, such as `I34`. By default, all of them run.
 */
export async function runBulkSeed(
  given: Plan,
  hooks: Omit<RunHooks, 'breakAtStep'> = {},
  invariants?: readonly string[],
): Promise<BulkReport> {
  const sometimes: Record<string, number> = {};
  let fingerprint = '';
  for (const [checker, run] of RUNS) {
    if (invariants?.some((name) => checker.startsWith(`${name} `)) === false) continue;
    const report = await run(given, hooks);
    fingerprint += report.fingerprint;
    for (const [id, count] of Object.entries(report.sometimes))
      sometimes[id] = (sometimes[id] ?? 0) + count;
    if (report.violation !== null) return { violation: report.violation, fingerprint, sometimes };
  }
  return { violation: null, fingerprint, sometimes };
}

async function runWorkload(
  checker: string,
  Workload: new (options: WorkloadOptions) => Workload,
  plan: Plan,
  hooks: Omit<RunHooks, 'breakAtStep'>,
): Promise<BulkReport> {
  const random = new Prng(plan.seed).split(checker);
  const probe = new SwarmProbe(random.split('probe'), plan.buggify);
  const lines: string[] = [];
  let violation: Violation | null = null;
  const report = (message: string, timeline: readonly string[] = []) => {
    const story = [...lines.slice(-LINE_COUNT_MAX), ...timeline];
    violation ??= {
      checker,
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
  const faults = new RandomFaults({
    plan,
    links: {},
    log,
    onWorld: () => {},
    onModelExceeded: () => {},
    onWrongOpen: report,
  });
  const observer = joinObservers([faults.observer, hooks.observer]);
  const world: World = new World({ ...worldOptionsOf(plan), probe, observer });
  hooks.onWorld?.(world);
  faults.attach(world);
  const virtual: VirtualTime = new VirtualTime(world, () => virtual.restartRounds());
  const time = timeOf(world, virtual);
  const requestTimeoutMs = mapTimeoutOf(plan, world);
  const workload = new Workload({
    recorded: new RecordedWorld(world, null, () => virtual.restartRounds(), true),
    time,
    random,
    variants: plan.seed % 2 === 0 ? random.split('query variants') : null,
    requestTimeoutMs,
    cache: itemCacheOf(plan),
    ignoresFaults: random.chance(0.75),
    onEnded: () => virtual.recordCompletion(),
    report,
    sometimes: (id, condition) => probe.sometimes(id, condition),
    buggify: (site) => probe.buggify(site),
    log,
  });

  const play = async () => {
    const faultsMs = Math.min(plan.durationMs, FAULTS_MS_MAX);
    faults.start();
    for (let round = 0; round < ROUND_COUNT && world.nowMs < faultsMs; round++) {
      await time.sleep(random.int(PAUSE_MS_MAX));
      await workload.playRound();
    }
    probe.isOn = false;
    faults.heal();
    for (const step of workload.finalSteps()) {
      const endMs = world.nowMs + RECOVERY_MS_MAX;
      while (!(await step())) {
        if (world.nowMs > endMs) return report('calls still fail after all faults were healed');
        await time.sleep(RETRY_DELAY_MS);
        // An fsync that started before the faults were healed can stop its node afterward.
        if (!world.nodes.every((node) => world.isUp(node))) faults.heal();
        // A real host announces each new ring. Without that, the client could wait for a removed node.
        world.tellClients();
      }
    }
  };
  try {
    await virtual.settle(play(), RUN_MS_MAX + RUN_TIMEOUT_COUNT * requestTimeoutMs);
    for (const { error } of world.failures) throw error;
    workload.check();
  } catch (error) {
    report(messageOf(error), error instanceof Error ? [error.stack ?? ''] : []);
  }
  // The counters of the nodes are left out, because the main run must reach those states itself.
  const counts = [...probe.counts].filter(([id]) =>
    /^(bulk|history|holds|isolation|pipeline|ranges|reservations|row cache|rules|unique): /.test(
      id,
    ),
  );
  return { violation, fingerprint: world.fingerprint, sometimes: Object.fromEntries(counts) };
}

/** Adapts a plan so that its faults stay within what the majorities of a map tolerate. */
function bulkPlanOf(plan: Plan, nodeCountMax: number, checker: string): Plan {
  const small = fitPlan({ ...plan, nodes: Math.min(plan.nodes, nodeCountMax), disks: 0 });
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
    isWithinModel: true,
    // Maps ignore R, but it keeps the cluster from shrinking to a size with a smaller majority.
    r: Math.max(small.r, small.w),
    w,
    dw: w,
  });
}
