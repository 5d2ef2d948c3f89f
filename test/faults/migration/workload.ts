/** Opens a data directory, prints a line for each step of its migration, and waits to be killed. */
import { Cluster } from '../../../lib/index.ts';

const [dataDir, threads] = process.argv.slice(2);
process.stdin.on('end', () => process.exit(1)).resume();
await Cluster.open({
  dataDir,
  threads: Number(threads),
  onMigrationProgress: ({ node, migratedBytes, totalBytes }) =>
    console.log(`${node} ${Math.floor((100 * migratedBytes) / totalBytes)}%`),
});
console.log('open');
