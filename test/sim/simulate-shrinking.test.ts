/** `simulate` shrinks its first failure, and tells its story. */
import test from 'ava';
import { describeFailure, type SimulateOptions, simulate } from '../../lib/simulator.ts';

/** Each session retries an increment that has failed, which counts twice if its outcome was unknown. */
const options: SimulateOptions<number> = {
  seeds: 100,
  sessions: 4,
  requestTimeoutMs: 300,
  async workload(cluster, { sessions }) {
    const counts = sessions.map(async ({ sleep }) => {
      for (let done = 0; done < 10; await sleep(50))
        done += await cluster
          .map<number>('m')
          .update('n', (n = 0) => n + 1)
          .then(
            () => 1,
            () => 0,
          );
    });
    return 10 * (await Promise.all(counts)).length;
  },
  async check(cluster, count) {
    const total = await cluster.map('m').get('n');
    if (total !== count) throw new Error(`${count} increments gave ${total}`);
  },
};

test('the first failure is shrunk, and its options repeat it', async (t) => {
  const [failure] = (await simulate({ ...options, shrink: 'all' })).failures;
  const { options: own, story } = failure!.shrunk!;
  t.log(describeFailure(failure!));
  t.true(own.faultNumbers.length <= 4 && own.sessions < 4, JSON.stringify(own));
  t.regex(
    story.join('\n'),
    /^Faults\n.*Failed requests.*of map m\/n: .*failed with RINGLET_.*Problem\n {2}check: \d+ increments/s,
  );
  t.true(describeFailure(failure!).includes(story.at(-1)!));
  const [again] = (await simulate({ ...options, ...own, shrink: 'none' })).failures;
  t.true(story.at(-1)!.endsWith((again!.error as Error).message));
  t.is(again!.shrunk, undefined);
});

test('by default, a workload always gets the sessions that it has asked for', async (t) => {
  const counts = new Set<number>();
  const { failures } = await simulate({
    seeds: 1,
    workload: (_, { sessions }) => void counts.add(sessions.length),
    check: () => Promise.reject(new Error('always')),
  });
  t.like(failures[0]!.shrunk!.options, { sessions: 3, faults: [] });
  t.deepEqual([...counts], [3]);
});

test('invalid options of shrinking are rejected', async (t) => {
  for (const own of [{ shrink: 1 }, { faultNumbers: 3 }, { faultNumbers: ['1'] }])
    await t.throwsAsync(simulate({ ...options, ...own } as never), {
      code: 'RINGLET_OPTION_INVALID',
    });
});
