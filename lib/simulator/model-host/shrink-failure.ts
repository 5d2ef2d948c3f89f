/** Shrinks a failure of `simulate` to the fewest faults and sessions, and tells its story. */
import { RequestLog } from '../../client/request-log.ts';
import { conclusionsOf } from '../../cluster/history/conclusions.ts';
import { RequestHistory } from '../../cluster/history/request-history.ts';
import { describeResult, isOfMap } from '../../cluster/history/request-text.ts';
import { messageOf } from '../../core/errors.ts';
import { describeKey } from '../../core/protocol/describe.ts';
import { isSameProblem, lowering, removing, shrink } from '../shared/shrinker.ts';
import { formatSeconds, formatStory, STORY_LIMITS, sectionOf } from '../shared/story.ts';
import { isLinkKind } from './faults/link-faults.ts';
import type { ShrunkFailure, SimulateFailure, SimulateOptions } from './simulate-options.ts';
import { SeedRun } from './simulated-run.ts';

type Case = ShrunkFailure['options'];

const RUNS_MAX = 100;

const moves = [
  removing(
    ({ faults }: Case) => faults,
    (from, faults) => ({ ...from, faults }),
  ),
  removing(
    ({ faultNumbers }: Case) => faultNumbers,
    (from, faultNumbers) => ({ ...from, faultNumbers }),
  ),
];

const fewerSessions = lowering<Case>(
  ({ sessions }) => sessions,
  (from, sessions) => ({ ...from, sessions }),
);

/** @param run The finished run that has failed. */
export async function shrinkFailure<Result>(
  options: SimulateOptions<Result>,
  run: SeedRun<Result>,
  failure: SimulateFailure,
): Promise<ShrunkFailure> {
  const { seed, phase, error } = failure;
  const { plan, sessions, faultNumbers } = run;
  const best: Case = {
    from: seed,
    seeds: 1,
    sessions: sessions.length,
    faults: plan.faults,
    faultNumbers: [...faultNumbers],
  };
  const state = { best, found: failure, tried: 0 };
  await shrink<Case, SimulateFailure>(
    state,
    options.shrink === 'all' ? [...moves, fewerSessions] : moves,
    RUNS_MAX,
    async (candidate) => {
      const found = await new SeedRun({ ...options, ...candidate }, seed).execute();
      return found?.phase === phase && isSameProblem(messageOf(found.error), messageOf(error))
        ? found
        : null;
    },
  );
  return {
    options: state.best,
    story: await storyOf(new SeedRun({ ...options, ...state.best }, seed), state.found),
  };
}

async function storyOf<Result>(
  run: SeedRun<Result>,
  { phase, error }: SimulateFailure,
): Promise<string[]> {
  const { cluster, plan, faultRows } = run;
  const history = new RequestHistory({ perKeyMax: 200, countMax: 100_000 });
  const log = new RequestLog(
    cluster,
    { isTraced: false, perSecondMax: Number.POSITIVE_INFINITY },
    (one) => history.add(one),
  );
  for (const client of cluster.world.clients) client.record(log);
  const startMs = cluster.wallMs - cluster.nowMs;
  await run.execute();
  const nameOf = cluster.world.nameOf.bind(cluster.world);
  const byKey = [...history.byKey.values()].map((requests) =>
    requests.map((one) => ({
      ...one,
      label: `the ${one.type} at ${formatSeconds(one.startMs - startMs)}`,
    })),
  );
  const failed = byKey
    .flat()
    .filter((one) => one.error !== null && (one.isCall || !isOfMap(one)))
    .map((one) => ({
      atMs: one.startMs - startMs,
      text: `${one.type} of ${describeKey(one.key)}: ${describeResult(one, nameOf)}`,
    }));
  const observations = byKey
    .flatMap((requests) => conclusionsOf({ requests, faults: null, nameOf }))
    .filter(({ kind }) => kind !== 'failure')
    .sort((a, b) => a.requests[0]!.endMs - b.requests[0]!.endMs)
    .slice(-STORY_LIMITS.observations)
    .map(({ requests, text }) => `${describeKey(requests[0]!.key)}: ${text}`);
  const steady = plan.faults
    .filter(isLinkKind)
    .map((kind) => ({ atMs: 0, text: `${kind} on all links` }));
  const all = [...steady, ...faultRows];
  // The end of the faults is no event of its own.
  const faults = all.every(({ text }) => text === 'all faults are healed') ? [] : all;
  return formatStory({
    sections: [
      sectionOf('Faults', faults, STORY_LIMITS.faults),
      sectionOf('Failed requests', failed, STORY_LIMITS.failures),
    ],
    observations,
    problem: `${phase}: ${messageOf(error)}`,
  });
}
