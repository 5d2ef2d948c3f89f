/** Makes transfers as fast as it can between `resume` and `pause`, and logs each as `transfer`. */
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { record, serveCommands, workloadContext } from '../supervisor/workload.ts';
import { createAccounts, transferrer } from './bank.ts';

const CLIENT_COUNT = 16;

const { random, settings } = workloadContext<ClusterOptions>();
const cluster = await Cluster.open(settings);
await createAccounts(cluster);
const transfer = transferrer(cluster, random);
let isPaused = true;
let clients: Promise<void>[] = [];

function resume(): void {
  isPaused = false;
  clients = Array.from({ length: CLIENT_COUNT }, async () => {
    while (!isPaused) await transfer().then(() => record('transfer'));
  });
}

async function pause(): Promise<void> {
  isPaused = true;
  await Promise.all(clients);
}

serveCommands({
  resume,
  pause,
  backup: (target) => cluster.backup(decodeURIComponent(target)),
  kill: (index) => cluster.node(cluster.nodeIds[Number(index)]!).kill(),
  restart: (index) => cluster.node(cluster.nodeIds[Number(index)]!).restart(),
  close: () => pause().then(() => cluster.close()),
});
