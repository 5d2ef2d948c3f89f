/**
 * The help text of `ringlet bench`. The descriptions of its options are in
 * `lib/cli/bench-options.ts`.
 *
 * Invariant: no line of the help screen is longer than 80 columns.
 */
import { exitStatuses } from '../terminal/help-format.ts';

export const benchHelp = {
  summary: 'Measure throughput and latency with YCSB or your own workload',
  description:
    'Benchmark a local cluster with a workload of the Yahoo! Cloud Serving Benchmark (YCSB), or with your own. The command loads the records, warms up, measures for a fixed time, and prints the throughput, latency and errors of each operation type.',
  details: `
Built-in workloads for -P:
  workloada  50% reads, 50% updates
  workloadb  95% reads, 5% updates
  workloadc  100% reads
  workloadd  95% reads that favor recent records, 5% inserts
  workloade  95% short scans, 5% inserts
  workloadf  50% reads, 50% read-modify-writes

Events for --at and --timeline, whose times count from the end of the warm-up:
  nodes        kill, restart, wipe, freeze, thaw, slow-disk, skew
  instances    kill, restart, freeze, thaw and skew, with --simulated and a
               module that has start(), as in "5s kill app-1 after call 2"
  network      partition, isolate, link, block, unblock, heal
  ring         join, leave, replace, remove, weight, rack, plan, commit, pause,
               resume, cancel
  maintenance  repair, backup
  random       chaos, as in "0s chaos" or "5s chaos kill,partition for 20s"
  requests     quorum, as in "10s quorum r=1 w=1" (only for buckets)
  load         rate, as in "10s rate 2000" or "20s rate 5000 over 30s"

The guide is in node_modules/ringlet/docs/benchmarking.md.

Examples:
  ringlet bench -P workloada --api map --records 100000 --duration 1m
  ringlet bench --at "5s kill b" --at "15s restart b" --out report.html
  ringlet bench --slo "p99<50ms" --target 2000 --compare "3,1,1 3,2,2"
  ringlet bench --simulated --zones 3 --zone-latency 40ms --target 300
  ringlet bench --workload shop.mts --counts counts.json

${exitStatuses({
  0: 'the benchmark finished, possibly with warnings',
  1: 'the workload, an event or a store failed, a write was lost, or a\ncheck such as --slo, --counts or --baseline failed',
})}`,
};
