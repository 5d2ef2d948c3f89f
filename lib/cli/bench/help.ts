/**
 * The help text of `ringlet bench`. The descriptions of its options are in
 * `lib/cli/bench/options.ts`.
 *
 * Invariant: no line of the help screen is longer than 80 columns.
 */
import { exitStatuses } from '../../terminal/help-format.ts';

export const benchHelp = {
  summary: 'Measure throughput and latency with a YCSB workload',
  description:
    'Benchmark a local cluster with a workload of the Yahoo! Cloud Serving Benchmark (YCSB). The command loads the records, runs the operations, and prints the throughput (ops/s) and latency percentiles of each operation type.',
  details: `
Built-in workloads for -P:
  workloada  50% reads, 50% updates
  workloadb  95% reads, 5% updates
  workloadc  100% reads
  workloadd  95% reads that favor recent records, 5% inserts
  workloade  95% short scans, 5% inserts
  workloadf  50% reads, 50% read-modify-writes

Common properties for -p:
  recordcount       number of records to load (default: 1000)
  operationcount    number of operations to run (default: 1000; with --compare,
                    200000 or 8 seconds per setting, whichever comes first)
  maxexecutiontime  time limit for the run, in seconds (default: none); the run
                    also ends after operationcount, so increase that too

With --data, the benchmark writes its records to the bucket "usertable" in that
directory (with --compare, to one bucket per setting) and leaves them there. Do
not use the data directory of an application.

Examples:
  ringlet bench -P workloada -p operationcount=200000
  ringlet bench -P workloadb --compare "3,1,1 3,2,2" --out report.html

${exitStatuses({
  0: 'the benchmark finished',
  1: 'every operation of a phase or of a compared setting failed',
})}`,
};
