/** The software and machine of a benchmark. Results get shared, so they have no host name or path. */
import os from 'node:os';
import { packageVersion } from '../../../../workers/system/version.ts';

export interface Environment {
  readonly ringlet: string;
  readonly node: string;
  readonly os: string;
  readonly cpu: string;
  readonly cores: number;
  readonly memoryGiB: number;
  /** The time of the run in ISO 8601 format. */
  readonly date: string;
}

export function environmentOf(): Environment {
  return {
    ringlet: packageVersion,
    node: process.versions.node,
    os: `${process.platform} ${process.arch}`,
    cpu: os.cpus()[0]?.model.trim() ?? 'unknown',
    cores: os.availableParallelism(),
    memoryGiB: Math.round(os.totalmem() / 2 ** 30),
    date: new Date().toISOString(),
  };
}
