/**
 * Opens the cluster of a benchmark in its `--data` directory.
 *
 * Invariant: a directory that already has a cluster is measured on a copy, unless `--disposable` is given.
 * The original is not opened, because that would migrate the files of an earlier release.
 */
import fs from 'node:fs';
import path from 'node:path';
import { createTemporarySnapshot, findOwner } from '../../../workers/internal.ts';
import { quote } from '../../core/errors.ts';
import type { Cluster, ClusterOptions } from '../../index.ts';
import { InputError } from '../../terminal/exit.ts';
import { type Terminal, withCluster } from '../../terminal/with-cluster.ts';

export function hasCluster(dataDir: string): boolean {
  return fs.existsSync(path.join(dataDir, 'cluster.json'));
}

/**
 * Opens a cluster, runs `work` on it or on a copy of it, and closes it.
 * @throws {InputError} if the directory is in use, or if the run would only load records into a copy
 */
export async function withProtectedCluster<T>(
  options: ClusterOptions,
  { isDisposable, isLoadOnly }: Readonly<Record<'isDisposable' | 'isLoadOnly', boolean>>,
  terminal: Terminal,
  work: (cluster: Cluster) => Promise<T>,
): Promise<T> {
  const { dataDir } = options;
  if (dataDir === undefined || isDisposable || !hasCluster(dataDir))
    return withCluster(options, terminal, work);
  const { output, signal } = terminal;
  if (isLoadOnly) {
    throw new InputError(
      `Loading the records could overwrite the data in ${quote(dataDir)}. Use a new directory, or add --disposable if this one has no data that you need.`,
    );
  }
  if (findOwner(dataDir) !== null)
    throw new InputError(`${quote(dataDir)} is in use. Stop its application, or measure a backup.`);
  output.remark(
    `${quote(dataDir)} already has data, so the benchmark runs on a temporary copy. To measure the directory itself, add --disposable, which may destroy its data.`,
  );
  // The copy is a subdirectory, so that the benchmark still measures the same disk.
  const copy = await createTemporarySnapshot(dataDir, { signal }, dataDir);
  try {
    return await withCluster({ ...options, dataDir: copy.path }, terminal, work);
  } finally {
    copy.close();
  }
}
