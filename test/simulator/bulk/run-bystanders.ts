/** Runs a scenario of the bystander workload (I37) in the simulator's own host. */
import { Prng } from '../../../lib/core/base/prng.ts';
import type { HostTime } from '../../../lib/core/base/time.ts';
import { messageOf } from '../../../lib/core/errors.ts';
import { RecordedWorld } from '../../../lib/simulator/model-host/recorded-world.ts';
import { VirtualTime } from '../../../lib/simulator/model-host/virtual-time.ts';
import { World } from '../../../lib/simulator/model-host/world/world.ts';
import { DEFERRED_CHECKER } from '../checkers/deferred-checker.ts';
import type { RunHooks, SeedReport } from '../swarm/run-seed.ts';
import { SwarmProbe } from '../swarm/swarm-probe.ts';
import { timeOf } from './bulk-time.ts';
import type { Scenario } from './bystander-scenario.ts';
import { BYSTANDER_CHECKER, BYSTANDER_MS_MAX, BystanderWorkload } from './bystander-workload.ts';
import { WorldDeployment } from './world-deployment.ts';

export interface BystanderReport
  extends Pick<SeedReport, 'violation' | 'fingerprint' | 'sometimes'>,
    Pick<BystanderWorkload, 'heldCount'> {}

/** Runs a scenario. A violation is returned, not thrown. */
export async function runBystanders(
  scenario: Scenario,
  hooks: Omit<RunHooks, 'breakAtStep'> = {},
): Promise<BystanderReport> {
  const { seed, nodes, partitions, syncMs, readCache, isRemote } = scenario;
  const random = new Prng(seed).split(BYSTANDER_CHECKER);
  const probe = new SwarmProbe(random.split('probe'), false);
  const world = new World({
    ...{ seed, nodes, partitions, syncMs, readCache, readsDirectly: true },
    drawSyncMs: (meanMs) => meanMs,
    observer: hooks.observer,
  });
  hooks.onWorld?.(world);
  const virtual: VirtualTime = new VirtualTime(world, () => virtual.restartRounds());
  const time: HostTime = Object.assign(timeOf(world, virtual), {
    onProgress: () => virtual.restartRounds(),
  });
  const story: string[] = [];
  const log = (line: string): void => {
    story.push(`${world.nowMs.toFixed(3)} ms  ${line}`);
    hooks.trace?.(line);
  };
  const deployment = new WorldDeployment({
    ...{ time, random, log, isRemote, hasDefaultLimits: true, ignoresFaults: false },
    recorded: new RecordedWorld(world, null, () => virtual.restartRounds(), true),
    requestTimeoutMs: world.config.requestTimeoutMs,
    cache: { readCache },
    probe: { sometimes: () => {}, buggify: () => false },
    onEnded: () => virtual.recordCompletion(),
  });
  let deferredProblem: string | null = null;
  deployment.onViolation = (problem) => {
    deferredProblem ??= problem;
  };
  const workload = new BystanderWorkload(scenario, { deployment, time, random, log });
  let message: string | null;
  try {
    message = await virtual.settle(workload.play(), BYSTANDER_MS_MAX);
    for (const { error } of world.failures) throw error;
  } catch (error) {
    message = messageOf(error);
    if (error instanceof Error) story.push(error.stack ?? '');
  }
  const { stepCount: step, nowMs: timeMs, fingerprint } = world;
  const { heldCount } = workload;
  probe.sometimes('bystanders: a disturbance holds up calls', heldCount > 0);
  const checker = deferredProblem === null ? BYSTANDER_CHECKER : DEFERRED_CHECKER;
  message = deferredProblem ?? message;
  const violation = message === null ? null : { checker, message, step, timeMs, story };
  return { violation, fingerprint, sometimes: Object.fromEntries(probe.counts), heldCount };
}
