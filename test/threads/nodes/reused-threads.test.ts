/** A later cluster of the same process runs on the worker thread of an earlier one. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { WAIT_MS_MAX } from '../../helpers/runner/ask-until.ts';

/** Runs a program in a process of its own, and returns the JSON that it prints. */
async function run(body: string): Promise<unknown> {
  const { href } = new URL('../../../lib/index.ts', import.meta.url);
  const program = `
    import { once } from 'node:events';
    const workers = [];
    process.on('worker', (worker) => workers.push(worker));
    const { Cluster } = await import('${href}');
    const options = { nodes: 3, threads: 1, durability: 'memory', requestTimeoutMs: ${WAIT_MS_MAX} };
    const print = (value) => console.log(JSON.stringify(value));
    ${body}`;
  const given = ['--no-warnings', '--input-type=module', '--eval', program];
  const { stdout } = await promisify(execFile)(process.execPath, given, { timeout: WAIT_MS_MAX });
  return JSON.parse(stdout);
}

test('a later cluster reuses the thread, and finds neither the data nor the faults of the earlier one', async (t) => {
  const found = await run(`
    const seen = [];
    for (let round = 0; round < 3; round++) {
      const cluster = await Cluster.open(options);
      seen.push([await cluster.map('m').count(), cluster.nodeIds.every((id) => cluster.node(id).isUp)]);
      await cluster.map('m').set('k', round);
      await cluster.bucket('b').put('k', Uint8Array.of(1), { w: 3 });
      await cluster.node('b').skewClock(1e9);
      await cluster.node('c').pause();
      await cluster.network.partition([['c']]);
      await cluster.close();
    }
    print({ seen, workerCount: workers.length });`);
  t.deepEqual(found, { seen: Array(3).fill([0, true]), workerCount: 1 });
});

test('an idle thread does not keep the process alive', async (t) => {
  const found = await run(`
    await (await Cluster.open(options)).close();
    process.once('beforeExit', () => print({ isRunning: workers[0].threadId > 0 }));`);
  t.deepEqual(found, { isRunning: true });
});

test('an idle thread exits by itself, and the next cluster starts another', async (t) => {
  const found = await run(`
    await (await Cluster.open(options)).close();
    const timer = setInterval(() => {}, 1000);
    await once(workers[0], 'exit');
    clearInterval(timer);
    await using cluster = await Cluster.open(options);
    print({ count: await cluster.map('m').count(), workerCount: workers.length });`);
  t.deepEqual(found, { count: 0, workerCount: 2 });
});

test('a thread is not reused with another environment or other limits', async (t) => {
  const found = await run(`
    await (await Cluster.open(options)).close();
    process.env.CHANGED = 'yes';
    await (await Cluster.open(options)).close();
    await (await Cluster.open({ ...options, limits: { threadHeapBytesMax: 2 ** 29 } })).close();
    print(workers.length);`);
  t.is(found, 3);
});

test('a process that has prepared for a failover opens its cluster on the same thread', async (t) => {
  const { href } = new URL('../../../workers/shared/rehearsal.ts', import.meta.url);
  const found = await run(`
    await (await import('${href}')).rehearse(options);
    await using cluster = await Cluster.open(options);
    print({ maps: await cluster.maps(), workerCount: workers.length });`);
  t.deepEqual(found, { maps: [], workerCount: 1 });
});
