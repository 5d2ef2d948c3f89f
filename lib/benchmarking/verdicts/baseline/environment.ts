/** The software, machine and storage of a benchmark. Results get shared, so they have no host name or path. */
import fs from 'node:fs';
import os from 'node:os';
import { packageVersion } from '../../../../workers/system/version.ts';
import type { ClusterConfig } from '../../../index.ts';
import type { Target } from '../../targets/target.ts';
import { realDate, simulation } from '../../workloads/current-simulation.ts';

export interface Environment {
  readonly ringlet: string;
  readonly node: string;
  readonly os: string;
  readonly cpu: string;
  readonly cores: number;
  readonly memoryGiB: number;
  /** The memory limit of the container, from which the default memory budget is derived. */
  readonly memoryLimitMiB: number | null;
  /** The flags of Node.js, without the values that could be paths. */
  readonly nodeFlags: string;
  /** The type of the file system that holds the first cluster, as `statfs` reports it. */
  readonly fileSystem: string | null;
  /** True if the run used the records of an earlier one, and so began with cold caches. */
  readonly noLoad: boolean;
  /** The durability and the replicas of each server of `--against`. */
  readonly servers: readonly string[];
  /** The time of the run in ISO 8601 format. */
  readonly date: string;
}

export function environmentOf(targets: readonly Target[] = []): Environment {
  const limitBytes = process.constrainedMemory();
  const config = targets[0]?.ringlet?.config;
  const { NODE_OPTIONS, RINGLET_NODE_OPTIONS } = process.env;
  const flags = [...process.execArgv, NODE_OPTIONS, RINGLET_NODE_OPTIONS].join(' ');
  return {
    ringlet: packageVersion,
    node: process.versions.node,
    os: `${process.platform} ${process.arch}`,
    cpu: os.cpus()[0]?.model.trim() ?? 'unknown',
    cores: os.availableParallelism(),
    memoryGiB: Math.round(os.totalmem() / 2 ** 30),
    memoryLimitMiB:
      limitBytes > 0 && limitBytes < os.totalmem() ? Math.round(limitBytes / 2 ** 20) : null,
    nodeFlags: flags.match(/(?<!\S)--[\w-]+(=\d+(?!\S))?/g)?.join(' ') ?? '',
    fileSystem: config && simulation === null ? fileSystemOf(config) : null,
    noLoad: targets.some(({ isLoaded }) => isLoaded),
    servers: targets
      .filter(({ isInProcess }) => !isInProcess)
      .map(({ durability, replicas }) => `${durability}, replicas: ${replicas}`),
    date: realDate().toISOString(),
  };
}

/** Returns the type of the file system that holds a cluster's files, or `null` if it has no files. */
export function fileSystemOf({ dataDir, durability }: ClusterConfig): string | null {
  if (dataDir === null && durability === 'memory') return null;
  return `0x${fs.statfsSync(dataDir ?? os.tmpdir()).type.toString(16)}`;
}
