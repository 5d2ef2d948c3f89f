/** Runs a timeline with a slow disk, a kill, a restart and a join on the large map. */
import { randomInt } from 'node:crypto';
import { Session } from '../../lib/benchmarking/run/session.ts';
import { Timeline } from '../../lib/benchmarking/run/timeline/timeline.ts';
import { phaseJudge } from '../../lib/benchmarking/verdicts/judge-phase.ts';
import { cacheFiles } from '../harness/page-cache.ts';
import { DISK_DELAY_MS, FAULTY_NODE } from '../timelines/catalog.ts';
import type { Size } from './catalog.ts';
import { ringletDriver } from './drivers.ts';
import { checkSession, planOf, UNIFORM_KEYS } from './plans.ts';
import type { Outcome } from './runs.ts';

const JOINING_NODE = 'f';

/** The time limit of a run. A run normally ends half a phase after the rebalancing. */
const SECONDS_MAX = 600;

/** The events, with their times as multiples of the length of a phase. */
const events = [
  [1, `slow-disk ${FAULTY_NODE} ${DISK_DELAY_MS}ms`, `One node's fsyncs take ${DISK_DELAY_MS} ms`],
  [2, `slow-disk ${FAULTY_NODE} 0`, 'Its disk is fast again'],
  [2.5, `kill ${FAULTY_NODE}`, 'The node is killed'],
  [3.5, `restart ${FAULTY_NODE}`, 'The node restarts'],
  [4.5, `join ${JOINING_NODE}`, 'A new node joins'],
] as const;

const titles = new Map<string, string>([
  ['start', 'Steady state'],
  ...events.map(([, command, title]) => [command, title] as const),
  ['rebalanced', 'After the rebalancing'],
]);

/** @throws if an event fails or the rebalancing does not end */
export async function measureFaults(size: Size, dataDir: string): Promise<Outcome> {
  const plan = await planOf('a', {
    api: 'map',
    records: size.largeRecords,
    property: [UNIFORM_KEYS],
    target: size.target,
    warmup: size.phase,
    duration: SECONDS_MAX,
    at: events.map(([time, command]) => `${time * size.phase}s ${command}`),
  });
  await cacheFiles(dataDir);
  const target = await ringletDriver('map', { dataDir }).open(plan);
  const cluster = target.ringlet!;
  const ended = new AbortController();
  const session = new Session(plan, target, randomInt(2 ** 31), ended.signal, phaseJudge);
  await session.warmUp();
  let balancedSeconds = 0;
  const runner = new Timeline(session, () => {
    const hasJoined = cluster.ring().members.some(({ id }) => id === JOINING_NODE);
    balancedSeconds = hasJoined && cluster.transition() === null ? balancedSeconds + 1 : 0;
    if (balancedSeconds > Math.ceil(size.phase / 2)) ended.abort();
  });
  checkSession(session, (await runner.measure()).report());
  const timeline = await runner.finish();
  await target.close();
  for (const { command, error } of timeline.events)
    if (error !== null) throw new Error(`The event "${command}" failed: ${error}`);
  if (!ended.signal.aborted) throw new Error(`The join did not end within ${SECONDS_MAX} s.`);
  const phases = timeline.phases.map((report) => ({
    labels: [titles.get(report.label) ?? report.label],
    report,
  }));
  return {
    rows: [{ labels: ['Directly after opening'], report: session.warmup! }, ...phases],
    timeline,
  };
}
