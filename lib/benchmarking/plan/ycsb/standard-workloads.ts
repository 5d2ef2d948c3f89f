/** The six built-in YCSB core workloads, `workloada` to `workloadf`. */

import type { Properties } from './properties.ts';

/** The properties that the six core workloads share. A proportion that a workload does not set is 0. */
const shared = {
  workload: 'site.ycsb.workloads.CoreWorkload',
  recordcount: '1000',
  operationcount: '1000',
  readallfields: 'true',
  readproportion: '0',
  updateproportion: '0',
  scanproportion: '0',
  insertproportion: '0',
  requestdistribution: 'zipfian',
} as const;

function coreWorkload(own: Readonly<Record<string, string>>): Properties {
  return new Map(Object.entries({ ...shared, ...own }));
}

/** The core workloads A to F, with the same properties as YCSB's own workload files. */
export const standardWorkloads: ReadonlyMap<string, Properties> = new Map([
  ['workloada', coreWorkload({ readproportion: '0.5', updateproportion: '0.5' })],
  ['workloadb', coreWorkload({ readproportion: '0.95', updateproportion: '0.05' })],
  ['workloadc', coreWorkload({ readproportion: '1' })],
  [
    'workloadd',
    coreWorkload({
      readproportion: '0.95',
      insertproportion: '0.05',
      requestdistribution: 'latest',
    }),
  ],
  [
    'workloade',
    coreWorkload({
      scanproportion: '0.95',
      insertproportion: '0.05',
      maxscanlength: '100',
      scanlengthdistribution: 'uniform',
    }),
  ],
  ['workloadf', coreWorkload({ readproportion: '0.5', readmodifywriteproportion: '0.5' })],
]);
