/** Backoff, attempt limits, and what a job stores about its errors. These tests use virtual time. */
import vm from 'node:vm';
import test from 'ava';
import { type JobQueueOptions, NonRetryableError } from '../../../lib/adapters/jobs.ts';
import { failureOf } from '../../../lib/jobs/failure.ts';
import { listed, range, SimulatedJobs } from '../../helpers/jobs/simulated-process.ts';

const fail = () => Promise.reject(new Error('no'));

test('the backoff doubles up to retryMsMax', async (t) => {
  const delaysOf = async (options: JobQueueOptions) => {
    const jobs = new SimulatedJobs<string>(options);
    jobs.work(fail);
    await jobs.add('bad');
    await jobs.drain();
    const { begunMs } = jobs;
    return begunMs.slice(1).map((timeMs, index) => Math.floor((timeMs - begunMs[index]!) / 1000));
  };
  t.deepEqual(await delaysOf({}), [1, 2, 4, 8]);
  t.deepEqual(await delaysOf({ retryMsMax: 3000 }), [1, 2, 3, 3]);
});

test('jitter spreads capped delays, and is reproducible in the simulator', async (t) => {
  const delaysOf = async () => {
    const jobs = new SimulatedJobs<number>({ retryMs: 60_000, retryMsMax: 8000, retryJitter: 0.5 });
    await jobs.settle(Promise.all(range(20).map((task) => jobs.queue.add(task))));
    jobs.work(fail, { concurrency: 20 });
    await jobs.run(1000);
    const failed = await jobs.settle(listed(jobs.queue.list({ state: 'failed' })));
    return failed.map(({ dueMs, sinceMs }) => dueMs - sinceMs!);
  };
  const delays = await delaysOf();
  t.true(delays.every((delayMs) => delayMs >= 4000 && delayMs <= 8001));
  t.true(Math.max(...delays) - Math.min(...delays) > 2000);
  t.deepEqual(await delaysOf(), delays);
});

test("a job's attemptsMax overrides that of the queue, also if its workers die", async (t) => {
  const jobs = new SimulatedJobs<string>({ attemptsMax: 2, retryMs: 10 });
  for (const _ of range(2)) {
    jobs.work((task, _, process) => (task === 'poison' ? process.kill() : fail()));
  }
  for (const [id, attemptsMax] of Object.entries({
    few: 1,
    many: 4,
    usual: undefined,
    poison: 1,
  })) {
    await jobs.add(id, { id, attemptsMax });
    await jobs.drain();
    t.like(await jobs.get(id), { state: 'dead', attempts: attemptsMax ?? 2 });
  }
  for (const attemptsMax of [3, undefined]) {
    await jobs.settle(jobs.queue.repeat('recurring', '', { everyMs: 60_000, attemptsMax }));
    t.like(await jobs.get('recurring'), { attemptsMax });
  }
});

test('a NonRetryableError makes a job dead immediately, and a schedule continues', async (t) => {
  const jobs = new SimulatedJobs<string>({ retryMs: 10 });
  jobs.work(() => Promise.reject(new NonRetryableError('invalid')));
  await jobs.add('once', { id: 'once' });
  await jobs.settle(jobs.queue.repeat('recurring', 'recurring', { everyMs: 1000 }));
  await jobs.run(2500);
  t.deepEqual(jobs.begun, ['once', 'recurring', 'recurring']);
  t.like(await jobs.get('once'), { state: 'dead', attempts: 1, problem: 'invalid' });
  t.true(failureOf(Object.assign(new Error(), { name: 'NonRetryableError' })).isFinal);
});

test('a job keeps the stack, code and causes of its last error, and result() reports them', async (t) => {
  const jobs = new SimulatedJobs<string>({ attemptsMax: 2 });
  const cause = Object.assign(new TypeError('inner'), { code: 'EPIPE' });
  const error = Object.assign(new Error('outer', { cause }), { password: 'secret' });
  jobs.work((task, { attempt }) => Promise.reject(task === 'a' && attempt === 2 ? 'text' : error));
  for (const id of ['a', 'b']) await jobs.add(id, { id });
  await jobs.run(500);
  const job = await jobs.get('a');
  t.regex(
    job!.stack!,
    /^Error: outer\n +at .*failures\.test.*\ncaused by TypeError: inner \[EPIPE\]\n/s,
  );
  t.notRegex(JSON.stringify(job), /secret/);
  await jobs.drain();
  t.like(await jobs.get('a'), { problem: 'text', stack: undefined, errorCode: undefined });
  t.like(await t.throwsAsync(jobs.settle(jobs.queue.result('b'))), {
    cause: { message: 'outer', code: 'EPIPE', stack: job!.stack },
  });
});

test('a job failure records the cause of aggregate, cross-realm and long-stack errors', (t) => {
  const refused = Object.assign(new Error('connect failed'), { code: 'ECONNREFUSED' });
  t.like(failureOf(new AggregateError([refused])), {
    problem: 'connect failed',
    errorCode: 'ECONNREFUSED',
  });
  t.regex(failureOf(new Error('outer', { cause: 'a string' })).stack!, /\ncaused by a string$/);
  const foreign: unknown = vm.runInNewContext("new Error('outer', { cause: new Error('inner') })");
  t.regex(failureOf(foreign).stack!, /^Error: outer\n.*\ncaused by Error: inner\n/s);
  const deep = new Error('outer', { cause: refused });
  deep.stack += '\n    at frame'.repeat(1000);
  t.regex(failureOf(deep).stack!, /\ncaused by Error: connect failed/);
  const response = { code: 401, token: 'secret' };
  t.notRegex(JSON.stringify(failureOf(new Error('', { cause: response }))), /secret/);
});

test('a job failure has a readable message for any thrown value', (t) => {
  const cycle: Record<string, unknown> = {};
  cycle.self = cycle;
  const hostile = {
    toJSON: () => {
      throw new Error('no');
    },
  };
  const descriptions: [unknown, string][] = [
    ['text', 'text'],
    [
      { status: 503, at: new Date(0), list: [1n, undefined], gone: undefined },
      '{"status":503,"at":"1970-01-01T00:00:00.000Z","list":[1,null]}',
    ],
    [{ error: new TypeError('inner') }, '{"error":"TypeError: inner"}'],
    [undefined, 'A value of type undefined was thrown'],
    [cycle, '{"self":"[Circular]"}'],
    [hostile, 'The handler threw a value that cannot be converted to a string'],
    [Object.assign(new Error(), { message: 5 }), '5'],
  ];
  for (const [thrown, problem] of descriptions) t.like(failureOf(thrown), { problem });
});

test('describing a large thrown value takes bounded work and space', (t) => {
  t.is(failureOf({ body: Buffer.alloc(100_000) }).problem, '{"body":"[100000 bytes]"}');
  let readCount = 0;
  const row = { toJSON: () => `row ${readCount++}` };
  t.is(failureOf(Array(100_000).fill(row)).problem.length, 10_000);
  t.true(readCount < 2000);
  const nested = range(100_000).reduce<unknown>((inner) => [inner], 0);
  t.regex(failureOf(nested).problem, /^\[+"\[…\]"\]+$/);

  const text = 'x'.repeat(1_000_000);
  const error = range(100).reduce<Error>((cause) => new Error(text, { cause }), new Error());
  error.stack += text;
  const { problem, stack, errorCode } = failureOf(Object.assign(error, { code: text }));
  t.deepEqual([problem.length, String(errorCode).length], [10_000, 100]);
  t.true(stack!.length <= 4000);
  t.is(stack!.split('caused by').length, 4);
});
