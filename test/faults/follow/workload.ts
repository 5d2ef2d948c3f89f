/**
 * A process that writes the ledger until it is killed, or closes its cluster on SIGTERM. Its
 * arguments are the cluster options as JSON and the run number. It prints each acknowledged link
 * with the time.
 */
import { Prng } from '../../../lib/core/base/prng.ts';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { printLine } from '../../helpers/crash/print-line.ts';
import { writeLedger } from './ledger.ts';

const [options = '{}', run = '0'] = process.argv.slice(2);
let isOver = false;
process.on('SIGTERM', () => {
  isOver = true;
});
const cluster = await Cluster.open(JSON.parse(options) as ClusterOptions);
const onLink = (key: string) => printLine(`${key} ${Date.now()}`);
await writeLedger(cluster, run, new Prng(Number(run)), () => isOver, onLink);
await cluster.close();
