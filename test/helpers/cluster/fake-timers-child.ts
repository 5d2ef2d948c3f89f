/**
 * A program that uses a cluster from two threads while its timers and clocks are frozen fakes, and
 * prints the outcome. Its arguments are the library that installs the fakes, whether it does so
 * `before` or `after` the package is loaded, and the number of node threads.
 */
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { createRequire } from 'node:module';
import { mock } from 'node:test';
import { isMainThread, type MessagePort, Worker, workerData } from 'node:worker_threads';

const require = createRequire(import.meta.url);

const [whose, when, threads] = process.argv.slice(2);

function fakeTimers(): void {
  if (whose === 'node:test') mock.timers.enable();
  else (require('@sinonjs/fake-timers') as { install(): void }).install();
  // A fake timer never fires on its own, so this line appears only if the fakes are not installed.
  setTimeout(() => writeSync(1, 'the timers are real\n'), 1);
}

if (when === 'before') fakeTimers();
const { Cluster, connect, isRingletError, string } = await import('../../../lib/index.ts');
if (when === 'after') fakeTimers();

/** Appends text to the value of a key through a new client. */
async function extend(port: MessagePort, text: string): Promise<void> {
  const client = await connect(port);
  await client.bucket('b', { codec: string }).update('k', (value) => `${value}, ${text}`);
  client.close();
}

if (!isMainThread) {
  await extend(workerData, 'thread');
  process.exit();
}

const cluster = await Cluster.open({ nodes: 3, threads: Number(threads) });
const bucket = cluster.bucket('b', { codec: string, lastWriterWins: true });
await bucket.put('k', 'v');
await extend(await cluster.client(), 'w');
const port = await cluster.client();
const workerOptions = { argv: [whose, when], workerData: port, transferList: [port] };
await once(new Worker(new URL(import.meta.url), workerOptions), 'exit');
const found = (await bucket.get('k', { r: 3 })).value;

const killed = new Promise<string>((resolve) => {
  cluster.events.on('down', ({ node, reason }) => resolve(`${node} ${reason}`));
});
await cluster.node('a').pause();
const late = await bucket
  .put('k', 'x', { w: 3, strict: true, timeoutMs: 500 })
  .catch((error) => error);
await cluster.node('a').kill();
const lines = [found, isRingletError(late) ? late.code : 'no error', await killed];
await cluster.close();
writeSync(1, `${lines.join('\n')}\n`);
