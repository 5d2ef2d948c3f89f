/** The memory budget bounds a client's queued calls, whatever their kind. */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { RingletLevel } from '../../../lib/adapters/level.ts';
import { SessionStore } from '../../../lib/adapters/session.ts';
import { Counters } from '../../../lib/buckets/counters.ts';
import { Cluster, type RingletError } from '../../../lib/index.ts';

const BUDGET_MIB = 128;
const limits = { memoryBytesMax: BUDGET_MIB * 2 ** 20 };
/** A measurement includes the growth of the tables that hold the calls. */
const NOISE_FACTOR = 1.15;

async function run(program: URL, flag: string, ...args: unknown[]): Promise<unknown> {
  const command = [flag, fileURLToPath(program), ...args.map(String)];
  return JSON.parse((await promisify(execFile)(process.execPath, command)).stdout);
}

function codeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'ok',
    ({ code }: RingletError) => code,
  );
}

test.serial('the budget counts each kind of call at about its real size [slow]', async (t) => {
  t.timeout(900_000);
  const sizes = await run(
    new URL('../../helpers/cluster/call-sizes-child.ts', import.meta.url),
    '--expose-gc',
  );
  for (const [kind, { measured, counted }] of Object.entries(sizes as object)) {
    const problem = `${kind} keeps ${measured} bytes alive, and counts as ${counted}`;
    t.true(measured <= NOISE_FACTOR * counted && counted <= 3 * measured, problem);
  }
});

for (const role of ['host', 'client'])
  test.serial(
    `no burst aborts a ${role} process whose heap is twice the budget [slow]`,
    async (t) => {
      t.timeout(300_000);
      const dataDir =
        role === 'host' ? '' : fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-burst-'));
      if (dataDir !== '') {
        const options = { nodes: 3, durability: 'normal', warmUpMs: 0, shared: true } as const;
        const host = await Cluster.open({ ...options, dataDir, limits });
        t.teardown(() => host.close().then(() => fs.rmSync(dataDir, { recursive: true })));
      }
      const kinds = [
        'transfer',
        'index listing',
        'job add of a large task',
        'bucket batch',
        'session set',
      ];
      const heap = `--max-old-space-size=${2 * BUDGET_MIB}`;
      const counts = await run(
        new URL('../../helpers/cluster/burst-child.ts', import.meta.url),
        heap,
        limits.memoryBytesMax,
        100_000,
        dataDir,
        ...kinds,
      );
      for (const count of counts as number[]) t.true(count > 80_000 && count < 100_000, `${count}`);
    },
  );

test.serial(
  'the calls of a burst that were accepted are not rejected in a later step',
  async (t) => {
    const cluster = await Cluster.open({ nodes: 3, durability: 'memory', warmUpMs: 0, limits });
    t.teardown(() => cluster.close());
    const queue = new JobQueue<string>(cluster, 'jobs');
    const counters = new Counters(cluster, 'counters');
    const task = 'x'.repeat(100_000);
    const first = [
      counters.add('visits'),
      new JobQueue(cluster, 'other').add(task, { id: 'first' }),
    ].map(codeOf);
    const burst = Array.from({ length: 800 }, () => codeOf(queue.add(task)));
    t.deepEqual(await Promise.all(first), ['ok', 'ok']);
    t.deepEqual([...new Set(await Promise.all(burst))], ['ok', 'RINGLET_OVERLOADED']);
  },
);

test.serial(
  'a write inside a callback is no unhandled rejection, even if the budget counts it',
  async (t) => {
    await using cluster = await Cluster.open({ nodes: 3, threads: 0, durability: 'memory' });
    const map = cluster.map<number>('counts');
    const change = (): number => {
      // The budget counts a sample of the calls.
      for (let count = 0; count < 100; count++) void map.set('nested', 1);
      return 1;
    };
    await t.throwsAsync(map.update('k', change), { code: 'RINGLET_SUSPICIOUS_CALL' });
  },
);

test.serial('the values of sessions and of level batches count toward the budget', async (t) => {
  const cluster = await Cluster.open({ nodes: 3, durability: 'memory', warmUpMs: 0, limits });
  t.teardown(() => cluster.close());
  const text = 'x'.repeat(100_000);
  const sessions = new SessionStore(cluster);
  const level = new RingletLevel(cluster, 'level');
  await level.put('first', text);
  const writes = {
    session: (key: string) => promisify(sessions.set).call(sessions, key, { cookie: {}, text }),
    batch: (key: string) =>
      level.batch([
        { type: 'put', key, value: text },
        { type: 'del', key: `old ${key}` },
      ]),
  };
  for (const [name, write] of Object.entries(writes)) {
    const burst = Array.from({ length: 400 }, (_, at) => codeOf(write(`key ${at}`)));
    t.deepEqual([...new Set(await Promise.all(burst))], ['ok', 'RINGLET_OVERLOADED'], name);
  }
});
