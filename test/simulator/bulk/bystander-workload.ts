/**
 * The workload that checks that calls which wait do not delay the unrelated calls of their client (I37).
 *
 * It measures the bystanders (`bystanders.ts`), starts the disturbances (`disturbances.ts`), and measures the bystanders
 * again. Each must succeed, and may exceed its first latency by {@link SLACK_MS} plus two commits. The disturbing calls must
 * then end, and those on healthy items must succeed.
 *
 * The two measurements must be comparable. The cluster therefore has default limits, no random faults and fsyncs of a
 * constant duration, and an outage begins before the first measurement. In that measurement, no bystander may take much
 * longer than a set, although a transaction has written its items just before the outage.
 */

import { BystanderClient, type Counter } from './bystander-client.ts';
import type { Scenario } from './bystander-scenario.ts';
import { Bystanders, type Measurement } from './bystanders.ts';
import { DisturbingCalls } from './disturbing-calls.ts';
import { Outage } from './outage.ts';
import type { WorkloadOptions } from './workload.ts';

export const BYSTANDER_CHECKER = 'I37 bystander latency';

const SLACK_MS = 100;
/** Idle callbacks wait at most this long for the bystanders, so that they end within the request timeout. */
const PATIENCE_MS = 1_500;
/** A call that has not ended after this time counts as deadlocked. */
const DEADLOCK_MS = 120_000;

/** The time after which a run counts as hung. */
export const BYSTANDER_MS_MAX = 4 * DEADLOCK_MS;

export class BystanderWorkload {
  /** The number of disturbing calls that had not ended when the last bystander started. */
  heldCount = 0;
  private readonly scenario: Scenario;
  private readonly options: Pick<WorkloadOptions, 'deployment' | 'time' | 'random' | 'log'>;

  constructor(scenario: Scenario, options: BystanderWorkload['options']) {
    this.scenario = scenario;
    this.options = options;
  }

  /** Resolves to the first problem, or to `null` if there is none. */
  async play(): Promise<string | null> {
    const problem = await this.measure();
    return problem && `with ${this.title}, ${problem}`;
  }

  private get title(): string {
    const names = this.scenario.disturbances.map(({ name, size }) => `"${name}" of size ${size}`);
    return names.join(' and ') || 'no disturbance';
  }

  private async measure(): Promise<string | null> {
    const { nodes, partitions, syncMs, readCache, isRemote, delayMs, disturbances } = this.scenario;
    const { deployment, time, random, log } = this.options;
    const own = await deployment.reserve();
    const outageKind = disturbances.find(({ outage }) => outage !== undefined)?.outage ?? null;
    const hitsIntents = disturbances.some((one) => one.hitsIntents === true);
    const { n } = own.environment.replication;
    const outage = new Outage(deployment, n, outageKind, hitsIntents, random);
    const client = new BystanderClient(own.environment, deployment.ring, outage);
    const map = client.map<Counter>('disturbed');
    const other = await client.indexedMap('other');
    const bystanders = new Bystanders(client, [map, other], time, outage);
    const calls = new DisturbingCalls();
    const waitFor = (ended: Promise<unknown>, limitMs: number): Promise<unknown> =>
      Promise.race([ended, time.sleep(limitMs)]);
    log(`scenario ${JSON.stringify({ nodes, partitions, syncMs, readCache, isRemote, delayMs })}`);
    const unavailable = outageKind === null ? [] : client.unavailableKeys(map, 1);
    await bystanders.create(unavailable.map((key) => [map, key]));
    await outage.start();
    await own.enter();
    log(`the bystanders start without a disturbance (outage: ${outageKind ?? 'none'})`);
    const baseline = await bystanders.start();
    await baseline.ended;
    const slow = slowCallOf(baseline.measurements);
    if (slow !== null) return slow;
    await bystanders.reset();

    log(`the run continues with ${this.title}`);
    const { promise: released, resolve: release } = Promise.withResolvers<void>();
    for (const { name, size, start } of disturbances)
      await start({ client, map, time, outage, size, released, ...calls.recordersOf(name) });
    await time.sleep(delayMs);
    const round = await bystanders.start();
    this.heldCount = calls.pendingCount;
    log(`the bystanders have started while ${this.heldCount} calls wait`);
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
    await outage.end();
    await waitFor(calls.ended('all'), DEADLOCK_MS);
    return calls.problem('all');
  }
}

function commitMsOf(baseline: readonly Measurement[]): number {
  return Math.max(
    ...baseline.filter(({ kind }) => kind === 'set').map(({ latencyMs }) => latencyMs),
  );
}

/** Describes a bystander that the outage alone has delayed, for example by way of the intent that has created its items. */
function slowCallOf(baseline: readonly Measurement[]): string | null {
  const commitMs = commitMsOf(baseline);
  const slow = baseline.find(({ latencyMs }) => latencyMs > SLACK_MS + 4 * commitMs);
  if (slow === undefined) return null;
  const { kind, map, latencyMs } = slow;
  return `the ${kind} in the map "${map}" took ${latencyMs.toFixed(0)} ms before the disturbance, but a set took ${commitMs.toFixed(0)} ms`;
}

/** Describes each bystander that has failed or was late. */
function lateCallsOf(
  baseline: readonly Measurement[],
  disturbed: readonly Measurement[],
): string[] {
  const commitMs = commitMsOf(baseline);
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
