/** Writes the ledger until it is killed or closed, and logs each acknowledged link as `link KEY`. */
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { record, serveCommands, workloadContext } from '../supervisor/workload.ts';
import { writeLedger } from './ledger.ts';

const { name, random, settings } = workloadContext<ClusterOptions>();
const cluster = await Cluster.open(settings);
let isPaused = false;
let runCount = 0;
let writing: Promise<void>;

/** Starts new chains, and waits for the first acknowledgment. */
function resume(): Promise<void> {
  const firstLink = Promise.withResolvers<void>();
  const onLink = (key: string) => firstLink.resolve(record(`link ${key}`));
  isPaused = false;
  writing = writeLedger(cluster, `${name}.${runCount++}`, random, () => isPaused, onLink);
  return firstLink.promise;
}

function pause(): Promise<void> {
  isPaused = true;
  return writing;
}

await resume();
serveCommands({ pause, resume, close: () => pause().then(() => cluster.close()) });
