/** Opens a data directory, logs the progress of its migration, and waits to be killed. */
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { record, serveCommands, workloadContext } from '../supervisor/workload.ts';

serveCommands({
  async open() {
    await Cluster.open({
      ...workloadContext<ClusterOptions>().settings,
      onMigrationProgress: ({ node, migratedBytes, totalBytes }) =>
        record(`${node} ${Math.floor((100 * migratedBytes) / totalBytes)}%`),
    });
    record('open');
  },
});
