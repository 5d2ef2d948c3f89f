/** The workloads of the cost benchmark, by name. */
import { bucketGet, mapGet } from './gets.ts';
import { job } from './jobs.ts';
import { list, query } from './scans.ts';
import { web } from './web.ts';
import { indexedUpdate, transaction, update } from './writes.ts';

export const workloads = {
  web,
  job,
  bucketGet,
  mapGet,
  list,
  query,
  update,
  indexedUpdate,
  transaction,
};
export type WorkloadName = keyof typeof workloads;
