/** The benchmark scripts validate their arguments. */
import test from 'ava';
import { fail, folder, run } from './scripts.ts';

test('benchmark scripts reject invalid arguments with a clear message and exit status 2', async (t) => {
  const mistakes: [string, string[], RegExp][] = [
    ['run.ts', ['costs'], /There is no benchmark "costs".*\n {2}cost /s],
    ['run.ts', ['--fast'], /Unknown option '--fast'/],
    ['cost/main.ts', ['web-fast'], /'web-fast' is invalid.*web-normal/],
    ['cost/main.ts', ['--checkout', folder], /Expected a checkout in which `npm run build`/],
    ['ycsb/main.ts', ['--workloads', 'a,z'], /Expected one or more of a, b, c/],
    [
      'ycsb/main.ts',
      ['--stores', 'map', '--page', new URL('../../LICENSE', import.meta.url).pathname],
      /has no "<!-- measured/,
    ],
  ];
  for (const [file, parameters, message] of mistakes) {
    const { code, stderr } = await fail(file, ...parameters);
    t.is(code, 2);
    t.regex(stderr, message);
    t.notRegex(stderr, /\n {4}at /);
  }
  t.regex(await run('run.ts', '--help'), /^Usage: npm run bench.*\n {2}ycsb /s);
});
