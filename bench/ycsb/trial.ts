/**
 * One run of the YCSB comparison. It loads the selected stores once, and then runs each workload with
 * the driver of `ringlet bench --against`, in which the stores take turns. The servers that it starts
 * are killed when this process exits.
 */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import Database from 'better-sqlite3';
import { compareSessions } from '../../lib/bench/comparison/comparison.ts';
import { type BenchPlan, createPlan } from '../../lib/bench/plan.ts';
import { createSessions, failureOf } from '../../lib/bench/run/session.ts';
import { ringletTarget } from '../../lib/bench/targets/ringlet.ts';
import { openSqlite } from '../../lib/bench/targets/sqlite.ts';
import type { Target } from '../../lib/bench/targets/target.ts';
import type { Cluster } from '../../lib/index.ts';
import { createOutput } from '../../lib/terminal/output.ts';
import { withCluster } from '../../lib/terminal/with-cluster.ts';
import type { Measurement } from '../harness/measurement.ts';
import { runAsTrial } from '../harness/trial.ts';
import { findProgram } from '../peers/servers.ts';
import { CLIENT_COUNT, type Size, type StoreName, type WorkloadName } from './catalog.ts';
import { startEtcd } from './etcd.ts';
import { startReplicatedRedis } from './redis.ts';

interface TrialOptions {
  readonly workloads: readonly WorkloadName[];
  readonly names: readonly StoreName[];
  readonly size: Size;
}

interface Driver {
  open(cluster: Cluster, plan: BenchPlan): Target | Promise<Target>;
  version(): string;
}

// The parent process interrupts a trial by terminating it, so this signal never aborts.
const terminal = { output: createOutput(true), signal: new AbortController().signal };

const drivers: Readonly<Record<StoreName, Driver>> = {
  bucket: {
    open: (cluster, plan) => openRinglet(cluster, plan, 'bucket'),
    version: ringletVersion,
  },
  map: { open: (cluster, plan) => openRinglet(cluster, plan, 'map'), version: ringletVersion },
  sqlite: { open: () => openSqlite('full'), version: sqliteVersion },
  redis: {
    open: () => startReplicatedRedis(terminal.signal),
    version: () => versionOf('redis-server'),
  },
  etcd: { open: startEtcd, version: () => versionOf('etcd') },
};

/** Opens a bucket or a map. They share one cluster, so each is named after its kind. */
function openRinglet(cluster: Cluster, plan: BenchPlan, api: BenchPlan['api']): Target {
  const workload = { ...plan.workload, table: api };
  return ringletTarget(cluster, { ...plan, api, workload }, `Ringlet ${api}`);
}

function ringletVersion(): string {
  const text = fs.readFileSync(new URL('../../package.json', import.meta.url), 'utf8');
  return (JSON.parse(text) as { readonly version: string }).version;
}

function sqliteVersion(): string {
  const database = new Database(':memory:');
  const version = String(database.prepare('SELECT sqlite_version()').pluck().get());
  database.close();
  return version;
}

function versionOf(program: string): string {
  const text = execFileSync(findProgram(program)!, ['--version'], { encoding: 'utf8' });
  return /\d+\.\d+\.\d+/.exec(text)?.[0] ?? 'unknown';
}

function planOf(workload: WorkloadName, { records, warmup, duration }: Size): Promise<BenchPlan> {
  const size = { records, warmup, duration, clients: CLIENT_COUNT };
  const properties = [`workload${workload}`];
  return createPlan(
    { ...size, properties, property: [], load: true, durability: 'full' },
    terminal.output,
  );
}

async function measure(
  { workloads, names, size }: TrialOptions,
  cluster: Cluster,
): Promise<Measurement[]> {
  const plans = await Promise.all(workloads.map((workload) => planOf(workload, size)));
  const versions = names.map((name) => drivers[name].version());
  const opened: Target[] = [];
  // The servers start one store at a time, so that two stores cannot pick the same free port.
  for (const name of names) opened.push(await drivers[name].open(cluster, plans[0]!));
  const { seed } = cluster.config;
  const measurements: Measurement[] = [];
  for (const [position, workload] of workloads.entries()) {
    const targets = opened.map((target) => ({ ...target, isLoaded: position > 0 }));
    const sessions = createSessions(plans[position]!, targets, seed, terminal.signal);
    const results = await compareSessions(sessions);
    const failure = failureOf(sessions);
    if (failure !== null) throw new Error(failure);
    for (const [index, { label, replicas, durability, method = '' }] of targets.entries()) {
      const { opsPerSecond, p50, p99, errors, notFound } = results[index]!.report();
      if (notFound > 0) throw new Error(`${label} did not find records that it had loaded`);
      measurements.push({
        name: names[index]!,
        settings: { workload, version: versions[index]!, replicas, durability, method },
        figures: {
          opsPerSecond,
          p50Ms: p50,
          p99Ms: p99,
          errorCount: errors,
        },
      });
    }
  }
  for (const target of opened) await target.close();
  return measurements;
}

await runAsTrial((options: TrialOptions) =>
  withCluster({ durability: 'full' }, terminal, (cluster) => measure(options, cluster)),
);
