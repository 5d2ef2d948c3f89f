/**
 * A process in which three threads consume a simple job queue built on maps, until the process is
 * killed or no jobs remain. Its arguments are the data directory and the initial number of jobs. It
 * prints `begun` and `done`, each with the job's number.
 */
import { once } from 'node:events';
import fs from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { isMainThread, type MessagePort, Worker, workerData } from 'node:worker_threads';
import { Cluster, connect, type RemoteClient } from '../../../lib/index.ts';

async function main(dataDir: string, jobCount: number): Promise<void> {
  // All jobs are added at once, so on a busy machine the last requests wait for seconds.
  const requestTimeoutMs = 60_000;
  await using cluster = await Cluster.open({ dataDir, nodes: 4, threads: 1, requestTimeoutMs });
  const { jobs, claims, results } = mapsOf(cluster);
  // Adding the jobs is idempotent: after a restart, either the job or its result already exists.
  const ids = Array.from({ length: jobCount }, (_, index) => ['queue', String(index)] as const);
  await Promise.all(
    ids.map(async (id) => {
      await cluster.transaction(
        [
          [jobs, id],
          [results, id],
        ],
        ([job, result]) => [result === undefined ? 'job' : job, result],
      );
      // Only one process uses the directory at a time, so any existing claim belongs to a dead
      // thread.
      await claims.delete(id);
    }),
  );
  await Promise.all([1, 2, 3].map(() => runThread(cluster)));
}

async function runThread(cluster: Cluster): Promise<void> {
  const port = await cluster.client();
  const options = { workerData: port, transferList: [port] };
  await once(new Worker(new URL(import.meta.url), options), 'exit');
}

function mapsOf(source: Pick<RemoteClient, 'map'>) {
  return {
    jobs: source.map<string>('jobs'),
    claims: source.map<true>('claims', { ttlMs: 3_600_000 }),
    /** The number of times that each job was completed. */
    results: source.map<number>('results'),
  };
}

async function work(port: MessagePort): Promise<void> {
  using client = await connect(port);
  const { jobs, claims, results } = mapsOf(client);
  for await (const id of jobs.keys({ group: 'queue' })) {
    if (!(await claims.add(id, true)) || !(await jobs.has(id))) continue;
    say(`begun ${id[1]}`);
    await setImmediate();
    await client.transaction(
      [
        [jobs, id],
        [results, id],
      ],
      ([, count = 0]) => [undefined, count + 1],
    );
    say(`done ${id[1]}`);
  }
}

/** Prints a line synchronously, so that it is in the pipe even if this process is killed next. */
function say(line: string): void {
  fs.writeSync(1, `${line}\n`);
}

await (isMainThread ? main(process.argv[2]!, Number(process.argv[3])) : work(workerData));
