/** Writes the ledger until it is killed or closed, and logs each acknowledged link as `link KEY`. */
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { record, serveCommands, workloadContext } from '../supervisor/workload.ts';
import { writeLedger } from './ledger.ts';

const { name, random, settings } = workloadContext<ClusterOptions>();
const cluster = await Cluster.open(settings);
const firstLink = Promise.withResolvers<void>();
let isOver = false;
const onLink = (key: string) => firstLink.resolve(record(`link ${key}`));
const writing = writeLedger(cluster, name, random, () => isOver, onLink);
await firstLink.promise;
serveCommands({
  async close() {
    isOver = true;
    await writing;
    await cluster.close();
  },
});
