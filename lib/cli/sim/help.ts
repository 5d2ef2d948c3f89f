/** The part of `ringlet sim --help` below the options: faults, fields of a plan, and what the numbers mean. */
import { FULL_SWEEP_SEED_COUNT } from '../../sim/instruments.ts';
import { drawPlan } from '../../simulator.ts';
import { exitStatuses } from '../terminal/help-format.ts';
import { wrapWords } from './report.ts';

/** No terminal breaks lines of this width. */
const COLUMNS = 80;

export function simHelp(): string {
  const fields = Object.keys(drawPlan(0)).filter((name) => name !== 'seed');
  return `
Each seed generates a plan: a cluster configuration, a workload and a schedule
of faults. The simulator runs the plan in virtual time and checks guarantees
such as "no acknowledged write is lost" and "all replicas converge". Runs are
deterministic: a seed gives the same run and the same fingerprint (a hash of the
run) on every machine. See docs/simulator.md.

Fault types that --off can disable ("all" disables every one):
  Messages    loss, duplication, reordering, delay, bandwidth, clog (stall one
              link), swizzle (stall many links, release them in another order)
  Partitions  partition, one-way, bridge (two halves that share one node)
  Nodes       crash, thread-death, pause, slow-node, absence (a long outage),
              lost-send (crash between a commit and its response)
  Disks       power-loss, disk-full, io-error, sync-error, slow-disk, wipe,
              restore (an old backup), clone (another node's files)
  Corruption  rot-record, rot-hint, rot-journal, rot-meta
  Clocks      clock-skew, clock-jump, clock-freeze
  Membership  join, leave, reweigh (change a weight), remove (a lost node)

Plan fields that --set can override, as in nodes=3 or faults=loss,crash. A run
with --seed prints their values:
${wrapWords(fields, '  ', COLUMNS).join('\n')}

Main fields in the output of --seeds with --json:
  failures               Number of failed runs.
  failed                 The first failed runs, each with a command to reproduce
                         it and a link to its timeline in \`ringlet page\`.
  lostWrites             Acknowledged writes lost in violation of a guarantee.
  lostWritesNotPromised  Acknowledged writes lost to last-writer-wins, or to
                         more faults than the guarantees cover.
  itemChanges            Map writes that were checked.
  itemTransactions       Those map writes that changed several items.
  messagesPerSecond      Simulator speed per core, in messages per busy second.
  neverSeen              Rare conditions that no seed reached. With ${FULL_SWEEP_SEED_COUNT} or more
                         seeds and no --off or --set, this counts as a failure.

${exitStatuses({
  0: 'every guarantee held',
  1: 'a guarantee was violated, or a full sweep missed a rare condition',
  130: 'interrupted (--seeds prints the results so far)',
})}`;
}
