/**
 * Runs the workloads of the bulk run and their checkers on the real host, in virtual time.
 *
 * Invariant: a run depends only on its seed.
 */

import { UNRESPONSIVE_MS } from '../../../lib/client/node-health.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { messageOf } from '../../../lib/core/errors.ts';
import { loadInlineHost } from '../../../workers/internal.ts';
import { preloadServices } from '../../../workers/transport/load-service.ts';
import { drawScenario } from '../../simulator/bulk/bystander-scenario.ts';
import {
  BYSTANDER_CHECKER,
  BYSTANDER_MS_MAX,
  BystanderWorkload,
} from '../../simulator/bulk/bystander-workload.ts';
import {
  playRounds,
  playSteps,
  runMsMaxOf,
  WORKLOADS,
  type WorkloadKind,
} from '../../simulator/bulk/play-workload.ts';
import { keyTypeOfSeed, variantsOf } from '../../simulator/bulk/query-variants.ts';
import { type BulkReport, runSelected } from '../../simulator/bulk/run-bulk-seed.ts';
import type { WorkloadOptions } from '../../simulator/bulk/workload.ts';
import { DEFERRED_CHECKER } from '../../simulator/checkers/deferred-checker.ts';
import type { Violation } from '../../simulator/swarm/run-seed.ts';
import { SwarmProbe } from '../../simulator/swarm/swarm-probe.ts';
import { DEADLINE_CHECKER, DeadlineWorkload, drawDeadlineScenario } from './deadline-workload.ts';
import { HostDeployment } from './host-deployment.ts';
import { HostFaults } from './host-faults.ts';
import { calmPlanOf, drawHostPlan, type HostPlan } from './host-plan.ts';
import { RING_CHANGE_CHECKER, RingChangeWorkload } from './ring-change-workload.ts';

export interface HostHooks {
  /** Called with one line of text for each fault and each call. */
  readonly trace?: (line: string) => void;
  /** Overrides parts of the plan that a seed draws. It does not apply to I37. */
  readonly plan?: Partial<HostPlan>;
}

type Scene = Omit<WorkloadOptions, 'deployment'> & {
  readonly deployment: HostDeployment;
  readonly probe: SwarmProbe;
};

const LINE_COUNT_MAX = 40;
/** Another process may notice the two frozen nodes of an outage one after the other. */
const DETECTION_MS = 2 * UNRESPONSIVE_MS;

/** @param invariants Selects workloads by their invariants, such as `I34`. By default, all of them run. */
export function runHostSeed(
  seed: number,
  hooks: HostHooks = {},
  invariants?: readonly string[],
): Promise<BulkReport> {
  return runSelected(
    [
      ...WORKLOADS.map((kind) => [kind.checker, () => runWorkload(kind, seed, hooks)] as const),
      [RING_CHANGE_CHECKER, () => runRingChange(seed, hooks)],
      [BYSTANDER_CHECKER, () => runBystanders(seed, hooks)],
      [DEADLINE_CHECKER, () => runDeadlines(seed, hooks)],
    ],
    invariants,
  );
}

function runWorkload(
  { checker, Workload, timeoutFactor }: WorkloadKind,
  seed: number,
  hooks: HostHooks,
): Promise<BulkReport> {
  const random = new Prng(seed).split(`real host: ${checker}`);
  const plan = { ...drawHostPlan(random.split('plan'), seed, timeoutFactor), ...hooks.plan };
  const limitMs = runMsMaxOf(plan.cluster.requestTimeoutMs);
  return run(checker, plan, random, limitMs, hooks, async (scene) => {
    const { deployment, probe, log } = scene;
    const workload = new Workload(scene);
    const onInjected = (kind: string) => probe.sometimes(`real host: ${kind}`, true);
    const faults = new HostFaults({
      deployment,
      plan,
      log,
      onInjected,
      random: random.split('faults'),
    });
    await playRounds(workload, faults, scene);
    const isInformed = async () =>
      deployment.isRingSettled && deployment.findOutdated() === undefined;
    await playSteps([isInformed], faults, {
      ...scene,
      report: () => scene.report('the ring has not settled in all processes after the faults'),
    });
    await playSteps(workload.finalSteps(), faults, scene);
    workload.check();
  });
}

/** The workload injects its own faults. Its calls must succeed, so they have the default timeout and limits. */
function runRingChange(seed: number, hooks: HostHooks): Promise<BulkReport> {
  const random = new Prng(seed).split(`real host: ${RING_CHANGE_CHECKER}`);
  const drawn = drawHostPlan(random.split('plan'), seed, 1);
  const nodes = random.pick([4, 4, 5, 6]);
  const cluster = { ...drawn.cluster, nodes, requestTimeoutMs: 5000, limits: {} };
  const plan = { ...drawn, cluster, faults: [], ...hooks.plan };
  return run(RING_CHANGE_CHECKER, plan, random, runMsMaxOf(0), hooks, (scene) =>
    new RingChangeWorkload(scene).play(),
  );
}

/** The two measurements must be comparable, so this run has default limits and constant delays. */
function runBystanders(seed: number, hooks: HostHooks): Promise<BulkReport> {
  const drawn = drawScenario(seed);
  const isFrozen = drawn.disturbances.some(({ outage }) => outage === 'frozen');
  const delayMs = Math.max(drawn.delayMs, drawn.isRemote && isFrozen ? DETECTION_MS : 0);
  const scenario = { ...drawn, delayMs };
  const { nodes, partitions, syncMs, readCache, isRemote } = scenario;
  const random = new Prng(seed).split(`real host: ${BYSTANDER_CHECKER}`);
  const plan: HostPlan = {
    ...calmPlanOf({ seed, nodes, partitions, readCache, threads: random.int(2) }, syncMs),
    hasThreadClient: random.chance(0.5),
  };
  return run(BYSTANDER_CHECKER, plan, random, BYSTANDER_MS_MAX, hooks, async (scene) => {
    scene.deployment.mayReserve = (_, isHost) => !(isRemote && isHost);
    const problem = await new BystanderWorkload(scenario, scene).play();
    if (problem !== null) scene.report(problem);
  });
}

/** The freeze is the only fault of this run, and the workload decides which process it hits. */
function runDeadlines(seed: number, hooks: HostHooks): Promise<BulkReport> {
  const random = new Prng(seed).split(`real host: ${DEADLINE_CHECKER}`);
  const drawn = drawHostPlan(random.split('plan'), seed, 2);
  const plan = { ...drawn, ...hooks.plan, processCount: 2, hasThreadClient: false };
  const { requestTimeoutMs } = plan.cluster;
  const scenario = drawDeadlineScenario(random.split('scenario'), requestTimeoutMs);
  return run(DEADLINE_CHECKER, plan, random, runMsMaxOf(requestTimeoutMs), hooks, async (scene) => {
    const problem = await new DeadlineWorkload(scenario, {
      ...scene,
      cluster: plan.cluster,
    }).play();
    if (problem !== null) scene.report(problem);
  });
}

/** Plays a test's own steps without random faults. Resolves to their first problem, or to `null`. */
export async function playOnHost(
  overrides: Partial<HostPlan>,
  play: (scene: Scene) => Promise<void>,
): Promise<string | null> {
  const plan = { ...calmPlanOf({ seed: 1, nodes: 3, partitions: 8, threads: 1 }, 1), ...overrides };
  const { violation } = await run('test', plan, new Prng(1), runMsMaxOf(0), {}, play);
  return violation && [violation.message, ...violation.story].join('\n');
}

async function run(
  checker: string,
  plan: HostPlan,
  random: Prng,
  limitMs: number,
  { trace }: HostHooks,
  play: (scene: Scene) => Promise<void>,
): Promise<BulkReport> {
  // A module that is loaded during a run would need real I/O.
  await Promise.all([
    loadInlineHost(),
    preloadServices(),
    import('../../../workers/shared/open-shared.ts'),
  ]);
  const lines: string[] = [];
  const over = Promise.withResolvers<Violation | null>();
  const log = (line: string): void => {
    lines.push(`${loop.nowMs.toFixed(3)} ms  ${line}`);
    trace?.(lines.at(-1)!);
  };
  const report = (message: string, timeline: readonly string[] = [], name = checker): void => {
    const story = [JSON.stringify(plan), ...lines.slice(-LINE_COUNT_MAX), ...timeline];
    over.resolve({ checker: name, message, step: 0, timeMs: loop.nowMs, story });
  };
  const onError = (error: unknown): void => {
    // The callbacks of a killed process still run, and may find its stores closed.
    if (machine.process.state !== 'killed')
      report(messageOf(error), error instanceof Error ? [error.stack ?? ''] : []);
  };
  const probe = new SwarmProbe(random.split('probe'), false);
  const deployment = new HostDeployment({
    plan,
    probe,
    log,
    report,
    random: random.split('processes'),
  });
  deployment.onViolation = (problem) => report(problem, [], DEFERRED_CHECKER);
  const { machine } = deployment;
  const { loop } = machine;
  const scene: Scene = {
    ...{ deployment, probe, random, log, report, time: deployment.clock },
    requestTimeoutMs: plan.cluster.requestTimeoutMs,
    cacheBytes: plan.cacheBytes,
    variants: variantsOf(plan.cluster.seed!, random),
    keyType: keyTypeOfSeed(plan.cluster.seed!),
    sometimes: (id, condition) => probe.sometimes(id, condition),
  };
  const { emitWarning } = process;
  process.emitWarning = (warning) => log(`warning: ${warning}`);
  process.on('uncaughtException', onError).on('unhandledRejection', onError);
  try {
    const violation = await machine.run(async () => {
      await deployment.sleep(0);
      loop.schedule(limitMs, () => report(`the run has not ended after ${limitMs} ms`), null);
      deployment
        .start()
        .then(() => play(scene))
        .then(
          () => over.resolve(null),
          (error) => report(messageOf(error), [error?.stack ?? '']),
        );
      const found = await over.promise;
      await deployment.sleep(0);
      deployment.stop();
      return found;
    });
    return {
      violation,
      fingerprint: loop.fingerprint,
      sometimes: Object.fromEntries(probe.counts),
    };
  } finally {
    process.emitWarning = emitWarning;
    process.off('uncaughtException', onError).off('unhandledRejection', onError);
  }
}
