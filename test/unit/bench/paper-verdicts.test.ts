/** The verdicts of `ringlet paper` depend on real effects, and not on sampling noise. */
import test from 'ava';
import { deviationsOf as judgeLatency } from '../../../lib/benchmarking/paper/latency.ts';
import { deviationsOf as judgeVersions } from '../../../lib/benchmarking/paper/versions.ts';

const means = (readMs: number, writeMs: number) => ({
  read: { meanMs: readMs, p999Ms: 10 * readMs },
  write: { meanMs: writeMs, p999Ms: 10 * writeMs },
});

for (const noise of [0.98, 1, 1.02]) {
  test(`latency: a ratio of ${noise} between two means does not decide the verdict`, (t) => {
    const [high, low, all] = [means(2 * noise, 9), means(2, 6), means(2, 8)];
    t.deepEqual(judgeLatency([high, low, all]), []);
    t.deepEqual(judgeLatency([means(2, 6 * noise), low, all]), [
      'The mean write latency does not rise with the load.',
    ]);
    t.deepEqual(judgeLatency([high, low, means(2, 2 * noise)]), [
      'Writes are not slower than reads.',
    ]);
  });
}

test('versions: only a significant difference between two counts is a deviation', (t) => {
  const judge = (...counts: number[]) =>
    judgeVersions(
      counts.map((reads, index) => ({ versions: index + 1, reads, percent: reads / 1000 })),
    );
  t.deepEqual(judge(99_947, 37, 7, 8, 1), []);
  t.regex(judge(99_947, 10, 43).join(), /3 versions more often/);
  t.regex(judge(99_800, 200).join(), /Only 99\.8%/);
  t.regex(judge(100_000).join(), /No read returned more/);
});
