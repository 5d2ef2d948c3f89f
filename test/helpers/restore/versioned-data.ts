/** Clusters whose items all have the same version, so that a mixture or a loss is obvious. */
import { Cluster, type ClusterOptions, isRingletError } from '../../../lib/index.ts';

const ITEM_COUNT = 20;
const patient = { threads: 0, requestTimeoutMs: 60_000, controlTimeoutMs: 60_000 } as const;

export function openVersioned(dataDir: string, options: ClusterOptions = {}): Promise<Cluster> {
  return Cluster.open({ ...patient, partitions: 8, dataDir, ...options });
}

export async function writeVersion(cluster: Cluster, version: string): Promise<void> {
  const keys = Array.from({ length: ITEM_COUNT }, (_, index) => `${index}`);
  await cluster.map('items').setMany(keys.map((key) => [key, version]));
}

/**
 * Starts like an application, and returns the version of all items. The result is `unfinished` for an
 * error that says how to finish a restore, and a description for incomplete data.
 */
export async function readVersion(dataDir: string, options: ClusterOptions = {}): Promise<string> {
  try {
    await using cluster = await openVersioned(dataDir, options);
    const values: string[] = [];
    for await (const value of cluster.map<string>('items').values()) values.push(value);
    return values.length === ITEM_COUNT ? [...new Set(values)].join() : `${values.length} items`;
  } catch (error) {
    if (isRingletError(error) && /not finished.*`ringlet restore/.test(error.message))
      return 'unfinished';
    throw error;
  }
}
