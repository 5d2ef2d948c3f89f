/**
 * Opens the cluster of a benchmark, and protects an application's data in the `--data` directory.
 *
 * Invariant: a benchmark runs in the directory only if it cannot reach any application data there.
 * Otherwise, it runs on a temporary copy or is rejected. A YCSB workload reaches only its own tables,
 * whereas a workload module or a timeline can reach everything.
 */
import fs from 'node:fs';
import path from 'node:path';
import { asSentence, problemOf, quote } from '../../../core/errors.ts';
import type { Cluster, ClusterOptions } from '../../../index.ts';
import { asInput, InputError } from '../../../terminal/exit.ts';
import { type Terminal, withCluster } from '../../../terminal/with-cluster.ts';
import type { BenchPlan } from '../plan.ts';
import { hasStandardRecords } from '../workload/records.ts';
import { findApplicationData, markAsBenchmarkData } from './ownership.ts';

/** The events that discard the files of a node. */
const DESTRUCTIVE_EVENTS: readonly string[] = ['wipe', 'remove', 'replace'];

interface BenchData {
  /** The names of the buckets or maps that a YCSB workload uses. */
  readonly tables: readonly string[];
  /** True if the user has declared that the directory has no application data. */
  readonly isDisposable: boolean;
  /** Loads the workload's records into an empty cluster. */
  load(cluster: Cluster): Promise<void>;
}

/** Opens a cluster, runs `work` on it or on a copy of it, and closes it. */
export async function withProtectedCluster<T>(
  options: ClusterOptions,
  plan: BenchPlan,
  { tables, isDisposable, load }: BenchData,
  terminal: Terminal,
  work: (cluster: Cluster) => Promise<T>,
): Promise<T> {
  const { dataDir } = options;
  if (dataDir === undefined) return withCluster(options, terminal, work);
  const { output, signal } = terminal;
  const isNew = !fs.existsSync(dataDir);
  const needsHashes = (plan.module ?? plan.requests) !== null || !hasStandardRecords(plan.workload);
  const scope = needsHashes || plan.events !== null ? {} : { [`${plan.api}s`]: tables };
  let copy: string | undefined;
  let hasRunInPlace = false;
  try {
    const inPlace = await withCluster(options, terminal, async (cluster) => {
      const find = (reference?: Cluster) =>
        findApplicationData(
          cluster,
          { ...scope, signal },
          reference && { cluster: reference, hasStamps: plan.module === null },
        );
      let name = isNew || isDisposable ? null : await find();
      const risk = riskOf(plan);
      if (name !== null && risk !== null && needsHashes) {
        const { dataDir: _, ...temporary } = { ...options, seed: cluster.config.seed };
        name = await withCluster(temporary, terminal, async (reference) => {
          // A module that needs existing data fails here, so that data remains unrecognized.
          await load(reference).catch((error: unknown) => {
            if (!(error instanceof InputError)) throw error;
          });
          return find(reference);
        });
      }
      if (name === null) {
        hasRunInPlace = true;
        return { result: await work(cluster) };
      }
      if (risk !== null) {
        throw new InputError(
          `${risk} ${quote(name)}, which may hold an application's data. Use a new directory, or add --disposable if only benchmarks have written to this one.`,
        );
      }
      output.remark(
        `${quote(name)} in ${quote(dataDir)} may hold an application's data, so the benchmark runs on a temporary copy of the directory.`,
      );
      // The copy is a subdirectory, so that the benchmark still measures the same disk.
      copy = asInput(`Cannot write to ${quote(dataDir)}`, () =>
        fs.mkdtempSync(path.join(dataDir, 'benchmark-copy-')),
      );
      await cluster.backup(copy, { signal });
      return null;
    });
    if (inPlace !== null) return inPlace.result;
    return await withCluster({ ...options, dataDir: copy }, terminal, work);
  } finally {
    if (copy !== undefined) fs.rmSync(copy, { recursive: true, force: true });
    if (hasRunInPlace && needsHashes) await saveHashes(options, terminal);
  }
}

/** Describes how a benchmark explicitly asks to change the directory, or returns `null` if a copy will do. */
function riskOf({ events, isLoadOnly }: BenchPlan): string | null {
  const event = events?.find((one) => DESTRUCTIVE_EVENTS.includes(one.name));
  if (event !== undefined) return `${event.origin}: \`${event.name}\` could destroy`;
  return isLoadOnly ? 'Loading the records could overwrite' : null;
}

/**
 * Marks the records of a run, even if it failed or was interrupted. The cluster is reopened, because
 * the run may have left nodes down, and a module's job workers may write until the cluster closes.
 */
async function saveHashes(options: ClusterOptions, terminal: Terminal): Promise<void> {
  const { signal } = new AbortController();
  // Waiting for the lock would mark the writes of the process that holds it.
  const reopened = { ...options, create: false, lockTimeoutMs: 0 };
  try {
    await withCluster(reopened, { ...terminal, signal, reportsStores: true }, markAsBenchmarkData);
  } catch (error) {
    terminal.output.remark(
      asSentence(
        `Later benchmarks will treat the records in ${quote(options.dataDir!)} as an application's data, because their hashes could not be saved: ${problemOf(error)}`,
      ),
    );
  }
}
