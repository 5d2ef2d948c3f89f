/** Opens each store of the comparison. The servers are killed when this process exits. */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import Database from 'better-sqlite3';
import type { BenchPlan } from '../../lib/benchmarking/plan/plan.ts';
import { ringletTarget } from '../../lib/benchmarking/targets/ringlet.ts';
import { openSqlite } from '../../lib/benchmarking/targets/sqlite.ts';
import type { Target } from '../../lib/benchmarking/targets/target.ts';
import { Cluster, type ClusterOptions } from '../../lib/index.ts';
import { findProgram } from '../harness/servers.ts';
import type { StoreName } from './catalog.ts';
import { startEtcd } from './etcd.ts';
import { terminal } from './plans.ts';
import { startReplicatedRedis } from './redis.ts';

interface Driver {
  open(plan: BenchPlan): Target | Promise<Target>;
  version(): string;
}

export const drivers: Readonly<Record<StoreName, Driver>> = {
  bucket: ringletDriver('bucket'),
  'bucket-uncached': ringletDriver('bucket', { readCache: false }),
  map: ringletDriver('map'),
  'map-uncached': ringletDriver('map', { readCache: false }),
  sqlite: { open: () => openSqlite('full'), version: sqliteVersion },
  redis: {
    open: (plan) => startReplicatedRedis(plan, terminal.signal),
    version: () => versionOf('redis-server'),
  },
  etcd: { open: startEtcd, version: () => versionOf('etcd') },
};

/** Returns the driver of a bucket or map that has its own cluster, and therefore its own caches. */
export function ringletDriver(api: BenchPlan['api'], options: ClusterOptions = {}): Driver {
  return {
    async open(plan) {
      const cluster = await Cluster.open({ durability: 'full', ...options });
      return { ...ringletTarget(cluster, { ...plan, api }), close: () => cluster.close() };
    },
    version: ringletVersion,
  };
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
