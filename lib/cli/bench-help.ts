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
    'Benchmark a local cluster with a workload of the Yahoo! Cloud Serving Benchmark (YCSB), or with your own. The command loads the records, warms up, and measures for a fixed time. It prints the throughput (ops/s), latency percentiles and errors of each operation type, the rows, bytes and replicas that it reads and writes, the CPU time per operation, and the shares of cached and of stale reads.',
  details: `
Built-in workloads for -P:
  workloada  50% reads, 50% updates
  workloadb  95% reads, 5% updates
  workloadc  100% reads
  workloadd  95% reads that favor recent records, 5% inserts
  workloade  95% short scans, 5% inserts
  workloadf  50% reads, 50% read-modify-writes

Properties that set the size of a run, with -p or in a property file:
  recordcount       number of records to load
  operationcount    run this many operations instead of for a fixed time, with
                    no warm-up unless --warmup is given; 0 means no limit
  maxexecutiontime  time limit for the run, in seconds

A flag takes precedence over a property: --records replaces recordcount, and
--duration replaces both operationcount and maxexecutiontime. The built-in
workloads set none of these properties. Ctrl-C prints the results so far.

--compare, --slo, --target, --at, --node-capacity, --workload and --simulated
can be combined with each other. --against works with --compare, --slo,
--target, --requests and the event "rate".

With --target, --slo, a "rate" event or --requests, the loop is open: each
operation starts when it is due, however many are in flight, unless --clients
limits them. A rate is sustained if the store completes it in time. If the load
generator, --clients or the client's window is the bottleneck, a notice says so.

--requests reads a CSV file with the columns time, operation, key and size, or
with the layout of Twitter's or Meta's cache traces. A file whose name ends in
.gz is decompressed. In --columns, time, operation, key and size take a header
or a column number; read, write, delete and ignore take operation names, joined
by "+"; and unit takes s, ms, us or ns.

--simulated runs the same client and nodes in virtual time, with modeled links,
disks and node capacity. Its figures depend on the command and --seed (1 by
default), but not on the machine. It models no CPU time, so large records and
slow code cost nothing. A baseline check allows for the sampling error of each
latency, and accepts a baseline from another version of the model with a notice.

--counts is a check for CI that does not depend on the speed of the machine. It
runs each operation equally often, one at a time and with seed 1, and fails if
one makes more calls, reads or writes more rows, bytes or replicas, fails or
finds nothing more often, or stops writing. It cannot see the CPU time of your
own code. Create the file with --accept, and commit it.

With --slo, the benchmark runs about ten open-loop steps at different rates, and
--duration is the length of each step. A step passes if it meets the objective,
keeps up with its rate, and stays within --max-stale and --max-errors (0.1% by
default).

--at and --timeline inject faults at times that count from the end of the
warm-up. An event is one of these commands of "ringlet start":
  nodes        kill, restart, wipe, freeze, thaw, slow-disk, skew
  instances    kill, restart, freeze, thaw and skew, with --simulated and a
               module that has start(), as in "5s kill app-1 after call 2"
  network      partition, isolate, link, block, unblock, heal
  ring         join, leave, replace, remove, weight, rack, plan, commit, pause,
               resume, cancel
  maintenance  repair, backup
  random       chaos, as in "0s chaos" or "5s chaos kill,partition for 20s"
  requests     quorum, as in "10s quorum r=1 w=1" (only for buckets)
The event "10s rate 2000" sets the rate in ops/s, and "20s rate 5000 over 30s"
ramps it. Before the first of them, the rate is that of --target.
A zone or a list can replace a node, as in "5s kill zone-1" or "5s kill a,b".
The run prints a row for each second and by default ends 10s after the last
event. It then removes the remaining faults, measures how long the replicas take
to converge, and reads all records back to detect lost writes.

--compare takes settings that are separated by spaces. A setting consists of
N,R,W or of flags without their dashes, joined by commas, for example:
  "3,1,1 3,2,2"          "api=bucket api=map"    "sloppy strict"
  "rate=500 rate=2000"   "clients=1 clients=64"  "cache no-cache"
  "P=workloada P=workloadb"    "default nodes=9,memory-budget=256MiB"
"workload=old.mts workload=new.mts" compares two workload modules under the same
load, seed and faults. Each module has its own cluster and its own verify().

A target of --against is one of:
  sqlite                 a temporary SQLite database that follows --durability
  redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]
                         a Redis server; use rediss:// for TLS
  http://HOST:PORT       a DynamoDB endpoint, also with https://
Percent-encode special characters in a password. To trust a private CA, set
NODE_EXTRA_CA_CERTS.

On a server, the benchmark uses a key prefix or table of its own and removes it
afterward. The duration and the warm-up apply to each side of a comparison.

With --data, the benchmark writes its records to the bucket or map "usertable"
in that directory (with --compare, to one bucket or subdirectory per setting)
and leaves them there. A directory that already has data is measured on a
temporary copy, and rejects --load-only, unless you add --disposable.

Examples:
  ringlet bench
  ringlet bench -P workloada --api map --records 100000 --duration 1m
  ringlet bench --slo "p99.9<300ms" --out report.html
  ringlet bench --at "5s kill b" --at "15s restart b" --out report.html
  ringlet bench --at "0s rate 20000 over 30s" --out report.html
  ringlet bench --requests trace.csv.gz --speed 10 --against sqlite
  ringlet bench --simulated --zones 3 --zone-latency 40ms --target 300
  ringlet bench -P workloada --against sqlite --against redis://localhost
  ringlet bench --slo "p99<50ms" --target 2000 --compare "3,1,1 3,2,2"
  ringlet bench --node-capacity 500 --compare "nodes=3 nodes=6 nodes=12"
  ringlet bench --workload shop.mts --counts counts.json
  ringlet bench --workload shop.mts --baseline main.json --fail-on-inconclusive

${exitStatuses({
  0: 'the benchmark finished, possibly with warnings, or with an\ninconclusive baseline check unless --fail-on-inconclusive is given',
  1: 'a record failed to load, an operation always failed, most reads found\nno record (only a warning for a workload module), a target of\n--against stopped, filled up or could not be cleaned up, no side meets\nthe SLO, a timeline had a lost write, a failed event or replicas that\ndid not converge, the check of --counts, --baseline, --max-errors,\n--max-stale or a workload module failed, or the workload of --counts\nis not repeatable',
})}`,
};
