/**
 * The list of experiments from the Dynamo paper that `ringlet paper` can reproduce.
 *
 * Each experiment has an entry here and its own file, which is loaded only when the experiment
 * runs. `lib/cli/paper.ts` prints and writes the results.
 */
import type { Experiment } from './experiment.ts';

export const experiments: readonly Experiment[] = [
  {
    name: 'fig5',
    description: 'Measure how a write buffer lowers tail latency (Figure 5, §6.1).',
    help: `
Measures read and write latency under a daily load pattern, on real threads and
files (5 nodes, N=3, R=2, W=2), for three ways to store a write:

  direct            Update the database file, then respond.
  buffer            Append to a journal, fsync it, then respond. This is
                    Ringlet's default.
  buffer, unsynced  Append to a journal and respond without waiting for fsync.
                    This is closest to the paper's in-memory buffer.

The day is compressed into 12 intervals, in which each variant runs for one
second. The peak load is half the capacity of the slowest variant. The CSV file
and the chart show the latencies of every interval. The printed table shows
typical latencies of the six busiest intervals (their median). The run takes
about a minute.

Expected result: the unsynced buffer at least halves the p99.9 write latency of
direct writes. The paper's text reports a factor of 5 at peak load, and its
figure shows 2 to 3. The result depends on the disk, so use an idle machine.`,
    expected: 'as expected',
    run: async (options) => (await import('./fig5.ts')).fig5(options),
  },
  {
    name: 'fig6',
    description: 'Measure how evenly load is spread over the nodes (Figure 6, §6).',
    help: `
Measures how many of 30 simulated nodes (N=3) are imbalanced, meaning that their
load is more than 15% from the mean, in the busiest and the quietest quarter of
a day. Load at night is 1/8 of the peak and uses 1/8 of the keys.

The same requests run under four policies for choosing the coordinator, which is
the replica node that handles a request:

  first in list        Always the key's first replica.
  random               A random replica, as in the paper.
  two choices          The less loaded of two random replicas.
  two choices, R of N  The same, but a read asks only 2 replicas, whereas the
                       other policies ask all 3. This is what Ringlet does.

For comparison, each policy is also run with a simulated balancer that moves
data from busy nodes to idle ones. The output explains its columns.

Expected result: with Ringlet's policy and no balancer, at most 1% of the
nodes are imbalanced on average, and the busiest node has at most 1.1 times the
mean load. In the paper, 10% are imbalanced at high load, and more at night.`,
    expected: 'as expected',
    run: async (options) => (await import('./fig6.ts')).fig6(options),
  },
  {
    name: 'latency',
    description: 'Measure read and write latency over a day (Figure 4, §6).',
    help: `
Measures the mean and p99.9 latency of reads and writes for each hour of a
simulated day (10 nodes, N=3, R=2, W=2). An hour lasts 3 simulated seconds, and
load at night is 1/8 of the peak. An fsync takes 4 ms on average, and network
links are occasionally very slow. In the table, "high" and "low" are the six
busiest and the six quietest hours.

Expected result: p99.9 is about 10 times the mean (3 to 32 times is accepted).
On average, writes are at least 10% slower than reads, and at least 10% slower
at high load than at low load. In hours with at least 500 requests/s, p99.9
stays within the paper's 300 ms target (§2.2).

Not reproduced: in the paper, read latency and p99.9 (about 200 ms) also rise
with the load. Here, reads use no CPU or disk time, and slow links determine
p99.9, so their differences between high and low load are not checked.`,
    expected: 'as expected',
    run: async (options) => (await import('./latency.ts')).latency(options),
  },
  {
    name: 'versions',
    description: 'Count how often reads return conflicting versions (§6.3).',
    help: `
Measures how many reads of a shopping cart return one, two, three or more
versions (siblings), in a simulated 10-node cluster without failures. One update
in 2,000 is made by several clients concurrently. Half of these updates have two
writers, a quarter have three, and so on.

Expected result: at least 99.9% of reads return one version, and some return
more. No number of versions is significantly more frequent than the one before
(by 3 standard deviations). Few reads return three or more versions, so the
order of those rows varies with the seed. Exact rates are not checked, because
the paper does not say how many concurrent writers it had.

The paper reports 0.00057%, 0.00047% and 0.00009% for two, three and four
versions. These look 100 times too small beside its 99.94% for one version, so
the "paper %" column of the table shows them multiplied by 100.`,
    expected: 'as in the paper',
    run: async (options) => (await import('./versions.ts')).versions(options),
  },
  {
    name: 'durable',
    description: 'Compare write latency with fsync on all, one or no replicas (§6.1).',
    help: `
Measures write latency in a simulated cluster (12 nodes, N=3, W=2) in which an
fsync takes 10 ms on average, for three configurations:

  all   Every replica calls fsync before it responds. This is Ringlet's default.
  one   One replica of each key calls fsync, as in the paper. The write does not
        wait for it, so it can be acknowledged before it is on any disk.
  none  No replica calls fsync.

Ringlet has no option for "one". It exists only in this experiment.

Expected result: "one" has lower mean and p99.9 latency than "all". It is about
as fast as "none", yet a write survives a power loss once that one fsync has
completed. The paper gives no figures to compare with.`,
    expected: 'as expected',
    run: async (options) => (await import('./durable.ts')).durable(options),
  },
  {
    name: 'table2',
    description: 'Compare client-side and server-side routing (Table 2, §6.4).',
    help: `
Measures read and write latency in a simulated cluster (30 nodes, N=3, R=2, W=2)
for three ways to route a request to the node that coordinates it:

  server-driven   A load balancer picks any node. If that node holds no replica
                  of the key, it forwards the request to one that does.
  any node reads  A load balancer picks any node, and that node reads from the
                  replicas itself, as in the paper. Writes are still forwarded.
  client-driven   The client knows the ring and sends the request directly to a
                  replica node. This is what Ringlet does.

The network delay of a message is 0.5 ms on average. Its minimum is 0.2 ms, and
1 message in 1,000 takes more than 20 ms. These delays are calibrated so that
the client-driven results match the paper. The load balancer adds 0.2 ms each
way. Processing time on the nodes is not simulated.

Expected result: as in the paper, server-driven requests have at least 2.1 times
the mean latency and 2.2 times the p99.9 latency of client-driven requests.`,
    expected: 'as in the paper',
    run: async (options) => (await import('./table2.ts')).table2(options),
  },
  {
    name: 'fig8',
    description: 'Compare the balance of partitioning strategies (Figure 8, §6.2).',
    help: `
Measures how evenly keys are spread over 30 nodes (N=3). Keys are hashed to
points on a ring, which is cut into partitions in one of four ways:

  strategy 1  Each node picks random points (tokens). The ring is cut at these
              points, so the partitions differ in size.
  strategy 2  The ring is cut into 1,024 equal partitions. Nodes pick random
              tokens, and a partition goes to the first token clockwise from it.
  strategy 3  The ring is cut into equal partitions, and every node gets the
              same number of them, chosen at random.
  ringlet     Like strategy 3, but the number of partitions is a power of two
              and adjacent partitions belong to different nodes.

The result is an efficiency: the mean load of a node divided by the maximum
load, so 1 is perfect. Each row of the table allows the whole cluster a certain
number of tokens or partitions, which the table calls its "metadata".

Expected result: the efficiency of strategies 1 and 3 is within 0.03 of the
paper's values, and strategy 3 is the most efficient of the paper's three.
Ringlet is the most efficient of all four, except in the first two rows, where
it has too few partitions to divide them evenly among 30 nodes.`,
    expected: 'as in the paper',
    run: async (options) => (await import('./fig8.ts')).fig8(options),
  },
  {
    name: 'convergence',
    description: 'Measure how fast a ring change reaches all nodes (§4.8.1).',
    help: `
Measures how long a change to the ring (the assignment of partitions to nodes)
takes to spread from one node to all 10, 30 or 100 nodes, by two methods:

  gossip  Once a second, each node exchanges state with one random node.
  push    One elected node notifies all others at once.

A real cluster uses both methods by default.

The experiment runs in the simulator and on real threads, with a link latency of
5 ms. The main result is the time until every node has heard of the change. The
simulator also reports the longer time until every node has switched to the new
ring. Each result is the median of several runs, but the slowest case, 100 nodes
on threads, runs only once.

Expected result: by gossip, the news takes at most 2 seconds longer each time
the number of nodes doubles. By push, it takes about twice the link latency.
Only the simulated times are checked. The paper gives no figures.`,
    expected: 'as expected',
    run: async (options) => (await import('./convergence.ts')).convergence(options),
  },
];
