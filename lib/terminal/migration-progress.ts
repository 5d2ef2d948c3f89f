/** Reports on stderr that a command is migrating or salvaging stores. */
import type { ClusterOptions, MigrationProgress } from '../index.ts';
import type { Output } from './output.ts';

const INTERVAL_MS = 2000;

/** Returns the cluster option that prints each store's start and end, and a line every two seconds. */
export function remarkOnMigration(output: Output): Pick<ClusterOptions, 'onMigrationProgress'> {
  let lastMs = 0;
  const onMigrationProgress = ({
    node,
    migratedBytes,
    totalBytes,
    isSalvage,
  }: MigrationProgress): void => {
    const isRunning = migratedBytes > 0 && migratedBytes < totalBytes;
    if (isRunning && performance.now() < lastMs + INTERVAL_MS) return;
    lastMs = performance.now();
    const size = `${(totalBytes / 2 ** 20).toFixed(1)} MiB`;
    const start = isSalvage
      ? `Salvaging the corrupt store of node ${node} (${size}).`
      : `Migrating node ${node} (${size}) to the current store format.`;
    const percent = Math.floor((100 * migratedBytes) / totalBytes);
    output.remark(
      migratedBytes === 0
        ? start
        : isSalvage
          ? `Examined ${percent}% of the corrupt store of node ${node}.`
          : `Migrated ${percent}% of node ${node}.`,
    );
  };
  return { onMigrationProgress };
}
