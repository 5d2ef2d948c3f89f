/**
 * A job queue that sends emails. It shows delayed jobs, automatic retries, and the dead-letter
 * queue for jobs that fail on every attempt. See `docs/jobs.md`.
 *
 * Run it with `npx node examples/jobs.ts`.
 */
import { JobQueue } from '../lib/adapters/jobs.ts'; // In your application, import from 'ringlet/jobs'.
import { Cluster } from '../lib/index.ts'; // In your application, import from 'ringlet'.

const cluster = await Cluster.open({ nodes: 3 });
const mails = new JobQueue<string>(cluster, 'mails', { attemptsMax: 3, retryMs: 10 });
const done = new AbortController();
const sent: string[] = [];

const work = mails.work(
  async (address) => {
    if (address === 'nobody') throw new Error('no such address');
    if (sent.push(address) === 2) done.abort();
  },
  { concurrency: 2, signal: done.signal },
);

const deadLetters = mails.dead.watch();
await mails.add('nobody', { id: 'first' });
for await (const { key, value } of deadLetters) {
  console.log(key, value?.attempts, value?.problem); // first 3 no such address
  break;
}
await mails.add('bob', { delayMs: 50 });
await mails.add('ann');
await work;
console.log(sent.sort()); // [ 'ann', 'bob' ]
console.log(await mails.counts()); // { waiting: 0, running: 0, dead: 1 }
await cluster.close();
