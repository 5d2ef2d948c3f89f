/**
 * Opens the cluster of a benchmark in its `--data` directory.
 *
 * Invariant: a directory that already has a cluster is measured on a copy, unless `--disposable` is given.
 */
import fs from 'node:fs';
import path from 'node:path';
import { quote } from '../../../core/errors.ts';
import type { Cluster, ClusterOptions } from '../../../index.ts';
import { asInput, InputError } from '../../../terminal/exit.ts';
import { type Terminal, withCluster } from '../../../terminal/with-cluster.ts';

export function hasCluster(dataDir: string): boolean {
  return fs.existsSync(path.join(dataDir, 'cluster.json'));
}

/**
 * Opens a cluster, runs `work` on it or on a copy of it, and closes it.
 * @throws {InputError} if the run would only load records into a copy, which is then deleted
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
  output.remark(
    `${quote(dataDir)} already has data, so the benchmark runs on a temporary copy. To measure the directory itself, add --disposable, which may destroy its data.`,
  );
  // The copy is a subdirectory, so that the benchmark still measures the same disk.
  const copy = asInput(`Cannot write to ${quote(dataDir)}`, () =>
    fs.mkdtempSync(path.join(dataDir, 'benchmark-copy-')),
  );
  try {
    await withCluster(options, terminal, (cluster) => cluster.backup(copy, { signal }));
    return await withCluster({ ...options, dataDir: copy }, terminal, work);
  } finally {
    fs.rmSync(copy, { recursive: true, force: true });
  }
}
