/**
 * A multi-process web server that shares one Ringlet cluster. `node:cluster` starts three worker
 * processes, and all of them open the same data directory. The primary process opens it first, so
 * it becomes the host process and runs the nodes. See `docs/operating.md`.
 *
 * Run it with `npx node examples/processes.ts`.
 * It creates the directory `./data`.
 */
import processes from 'node:cluster';
import { once } from 'node:events';
import http from 'node:http';
import { Cluster } from '../lib/index.ts'; // In your application, import from 'ringlet'.

const PROCESS_COUNT = 3;

const options = { dataDir: './data', nodes: 3, shared: true };

async function main(): Promise<void> {
  const cluster = await Cluster.open(options);
  const workers = Array.from({ length: PROCESS_COUNT }, () => processes.fork());
  const [first] = await Promise.all(workers.map((worker) => once(worker, 'listening')));
  const [{ port }] = first!;
  const visit = async () => (await fetch(`http://127.0.0.1:${port}`)).text();
  for (let count = 0; count < 10; count++) await visit();
  console.log(await visit()); // 11
  workers[0]!.process.kill('SIGKILL');
  await once(processes, 'exit');
  console.log(await visit()); // 12
  for (const worker of workers.slice(1)) {
    worker.process.kill();
    await once(worker, 'exit');
  }
  await cluster.close();
}

async function serve(): Promise<void> {
  const cluster = await Cluster.open(options);
  const visits = cluster.map<number>('visits');
  const server = http.createServer(async (_request, response) => {
    const count = await visits.update('home', (before = 0) => before + 1);
    response.setHeader('connection', 'close').end(String(count));
  });
  server.listen(0, '127.0.0.1');
  // Graceful shutdown: finish the requests in flight, then close the cluster. One Ctrl-C can deliver
  // the signal twice, so the listeners stay registered and only the first signal has an effect.
  let isClosing = false;
  const shutDown = () => {
    if (isClosing) return;
    isClosing = true;
    server.close(async () => {
      await cluster.close();
      process.exit();
    });
  };
  process.on('SIGINT', shutDown);
  process.on('SIGTERM', shutDown);
}

await (processes.isPrimary ? main() : serve());
