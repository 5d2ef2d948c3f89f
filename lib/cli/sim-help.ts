/**
 * The reference section of `ringlet sim --help`, which lists fault types, plan fields, output
 * fields and exit statuses.
 */
import { FULL_SWEEP_SEED_COUNT } from '../sim/internal.ts';
import { exitStatuses } from '../terminal/help-format.ts';

export function simHelp(): string {
  return `
The simulator runs each plan in virtual time and checks guarantees such as "no
acknowledged write is lost" and "all replicas converge". Runs are deterministic:
a seed gives the same run and the same fingerprint (a hash of the run) on every
machine. See node_modules/ringlet/docs/simulator.md.

Each seed ends with a short run of updateMany and drop on a separate cluster.
--trace includes that run, but --shrink, --break-at-step and the web UI do not.

Fault types that --off can disable ("all" disables every one):
  Messages    loss, duplication, reordering, delay, bandwidth, clog (stall one
              link), swizzle (stall many links, release them in another order)
  Partitions  partition, one-way, bridge (two halves that share one node)
  Nodes       crash, thread-death, pause, slow-node, absence (a long outage),
              lost-send (crash between a commit and its response)
  Disks       power-loss, disk-full, io-error, sync-error, slow-disk, wipe,
              restore (an old backup), clone (another node's files)
  Corruption  rot-record (a stored value), rot-hint (a write held for a node
              that is down), rot-journal (the write-ahead log), rot-meta (a
              node's metadata), salvage (ranges of keys, on one or all nodes)
  Clocks      clock-skew, clock-jump, clock-freeze
  Membership  join, leave, reweigh (change a node's share of the data), remove
              (drop a node that is permanently down)

Main plan fields that --set can override:
  nodes=5              number of nodes
  n=3, r=2, w=2        replication factor, read quorum and write quorum
  zones=3              number of zones; see also zoneLatencyMs=40 and local=true
  unevenZones=true     whether some pairs of zones have a shorter latency
  durability=full      whether writes wait for fsync ("full") or not ("normal")
  durationMs=8000      duration of the workload, in virtual milliseconds
  keys=10              number of distinct keys
  readShare=0.5        fraction of operations that only read
  faults=loss,crash    fault types that can be injected
  faultsPerSecond=2    rate at which faults are injected
A run with --seed prints every field of its plan. The type Plan in
node_modules/ringlet/docs/api-simulator.md explains them all.

Main fields in the output of --seeds with --json:
  failures               Number of failed runs.
  failed                 The first failed runs, each with a command to reproduce
                         it and a link to its timeline in \`ringlet page\`.
  lostWrites             Acknowledged writes lost in violation of a guarantee.
  lostWritesNotPromised  Acknowledged writes lost to last-writer-wins, or to
                         more faults than the guarantees cover.
  itemChanges            Number of writes to maps in the main runs.
  itemTransactions       Number of multi-item transactions among those writes.
  messagesPerSecond      Simulated messages per second on one thread.
  neverSeen              Rare code paths that no seed reached. With ${FULL_SWEEP_SEED_COUNT} or more
                         seeds and no --off or --set, the command fails unless
                         this list is empty.

${exitStatuses({
  0: 'every guarantee held',
  1: 'a guarantee was violated, a required code path was not reached, or the\nmodule of --workload failed',
  130: 'interrupted (--seeds prints the results so far)',
})}`;
}
