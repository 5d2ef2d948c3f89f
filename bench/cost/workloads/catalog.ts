/** The workloads of the cost benchmark, by name. */
import { job } from './jobs.ts';
import { web } from './web.ts';

export const workloads = { web, job };
export type WorkloadName = keyof typeof workloads;
