/**
 * The workload that checks that calls which wait do not delay the unrelated calls of their client (I37).
 *
 * It measures the bystanders (`bystanders.ts`), starts the disturbances (`disturbances.ts`), and measures the bystanders
 * again. Each must succeed, and may exceed its first latency by {@link SLACK_MS} plus two commits. The disturbing calls must
 * then end, and those on healthy items must succeed.
 *
 * The two measurements must be comparable. The cluster therefore has default limits, no random faults and fsyncs of a
 * constant duration, and an outage begins before the first measurement.
 */
import { Prng } from '../../core/base/prng.ts';
import type { HostTime } from '../../core/base/time.ts';
import { messageOf } from '../../core/errors.ts';
import { RecordedWorld } from '../recorded-world.ts';
import type { RunHooks, SeedReport } from '../swarm/run-seed.ts';
import { SwarmProbe } from '../swarm/swarm-probe.ts';
import { VirtualTime } from '../virtual-time.ts';
import { World } from '../world/world.ts';
import { BulkProcess } from './bulk-process.ts';
import { timeOf } from './bulk-time.ts';
import { BystanderClient, type Counter } from './bystander-client.ts';
import type { Scenario } from './bystander-scenario.ts';
import { Bystanders, type Measurement } from './bystanders.ts';
import { DisturbingCalls } from './disturbing-calls.ts';
import { Outage } from './outage.ts';

export const BYSTANDER_CHECKER = 'I37 bystander latency';

export interface BystanderReport
  extends Pick<SeedReport, 'violation' | 'fingerprint' | 'sometimes'> {
  /** The number of disturbing calls that had not ended when the last bystander started. */
  readonly heldCount: number;
}

const SLACK_MS = 100;
/** Idle callbacks wait at most this long for the bystanders, so that they end within the request timeout. */
const PATIENCE_MS = 1_500;
/** A call that has not ended after this time counts as deadlocked. */
const DEADLOCK_MS = 120_000;

/** Runs a scenario. A violation is returned, not thrown. */
export async function runBystanders(
  scenario: Scenario,
  hooks: Omit<RunHooks, 'breakAtStep'> = {},
): Promise<BystanderReport> {
  const { seed, nodes, partitions, syncMs, readCache, isRemote, delayMs, disturbances } = scenario;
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
  const { environment } = new BulkProcess({
    recorded: new RecordedWorld(world, null, () => virtual.restartRounds(), true),
    time,
    random,
    requestTimeoutMs: world.config.requestTimeoutMs,
    cache: { readCache },
    hasDefaultLimits: true,
    isRemote,
    ignoresFaults: false,
    onEnded: () => virtual.recordCompletion(),
    onWritten: () => {},
    sometimes: () => {},
    buggify: () => false,
    unacknowledged: new Map(),
  });
  const outageKind = disturbances.find(({ outage }) => outage !== undefined)?.outage ?? null;
  const outage = new Outage(world, outageKind, random);
  const client = new BystanderClient(environment, world.ring, outage);
  const map = client.map<Counter>('disturbed');
  const bystanders = new Bystanders(client, [map, client.map<Counter>('other')], time);
  const calls = new DisturbingCalls();
  const story: string[] = [];
  const log = (line: string): void => {
    story.push(`${world.nowMs.toFixed(3)} ms  ${line}`);
    hooks.trace?.(line);
  };
  const waitFor = (ended: Promise<unknown>, limitMs: number): Promise<unknown> =>
    Promise.race([ended, time.sleep(limitMs)]);
  const title =
    disturbances.map(({ name, size }) => `"${name}" of size ${size}`).join(' and ') ||
    'no disturbance';
  let heldCount = 0;

  /** Returns the first problem, or `null` if there is none. */
  const play = async (): Promise<string | null> => {
    log(`scenario ${JSON.stringify({ nodes, partitions, syncMs, readCache, isRemote, delayMs })}`);
    await bystanders.reset();
    outage.start();
    log(`the bystanders start without a disturbance (outage: ${outageKind ?? 'none'})`);
    const baseline = await bystanders.start();
    await baseline.ended;
    await bystanders.reset();

    log(`the run continues with ${title}`);
    const { promise: released, resolve: release } = Promise.withResolvers<void>();
    for (const { name, size, start } of disturbances)
      await start({ client, map, time, outage, size, released, ...calls.recordersOf(name) });
    await time.sleep(delayMs);
    const round = await bystanders.start();
    heldCount = calls.pendingCount;
    log(`the bystanders have started while ${heldCount} calls wait`);
    probe.sometimes('bystanders: a disturbance holds up calls', heldCount > 0);
    await waitFor(round.ended, PATIENCE_MS);
    release();
    await waitFor(round.ended, DEADLOCK_MS);
    const late = lateCallsOf(baseline.measurements, round.measurements);
    for (const line of late) log(line);
    if (late.length > 0)
      return `${late[0]} (${late.length} of ${round.measurements.length} bystanders were late)`;

    await waitFor(calls.ended('healthy'), DEADLOCK_MS);
    const problem = calls.problem('healthy');
    if (problem !== null) return problem;
    outage.end();
    await waitFor(calls.ended('all'), DEADLOCK_MS);
    return calls.problem('all');
  };

  let problem: string | null;
  try {
    problem = await virtual.settle(play(), 4 * DEADLOCK_MS);
    for (const { error } of world.failures) throw error;
  } catch (error) {
    problem = messageOf(error);
    if (error instanceof Error) story.push(error.stack ?? '');
  }
  const { stepCount: step, nowMs: timeMs, fingerprint } = world;
  const message = `with ${title}, ${problem}`;
  const violation =
    problem === null ? null : { checker: BYSTANDER_CHECKER, message, step, timeMs, story };
  return { violation, fingerprint, sometimes: Object.fromEntries(probe.counts), heldCount };
}

/** Describes each bystander that has failed or was late. */
function lateCallsOf(
  baseline: readonly Measurement[],
  disturbed: readonly Measurement[],
): string[] {
  const commitMs = Math.max(
    ...baseline.filter(({ kind }) => kind === 'set').map(({ latencyMs }) => latencyMs),
  );
  return disturbed.flatMap(({ kind, map, latencyMs, error }, index) => {
    const before = baseline[index]!;
    const call = `the ${kind} in the map "${map}"`;
    if (before.error !== null) return `${call} failed before the disturbance: ${before.error}`;
    if (error === null && latencyMs <= before.latencyMs + SLACK_MS + 2 * commitMs) return [];
    const duration = Number.isFinite(latencyMs) ? latencyMs.toFixed(0) : `over ${DEADLOCK_MS}`;
    const failure = error === null ? '' : `, and failed: ${error}`;
    return `${call} took ${duration} ms instead of ${before.latencyMs.toFixed(0)} ms${failure}`;
  });
}
