/** The reference section of the suite's help, which lists fault types, plan fields, output fields and exit statuses. */

import { faultKinds } from '../../../lib/simulator/model-host/plan/plan.ts';
import { exitStatuses } from '../../../lib/terminal/help-format.ts';
import { FULL_SWEEP_SEED_COUNT } from '../swarm/sometimes.ts';
import { wrapWords } from './report.ts';

export function suiteHelp(): string {
  return `
The simulator runs each plan in virtual time and checks guarantees such as "no
acknowledged write is lost" and "all replicas converge". Runs are deterministic:
a seed gives the same run and the same fingerprint (a hash of the run) on every
machine.

Each seed ends with a short run of updateMany and drop on a separate cluster.
--trace includes that run, but --shrink and --break-at-step do not.

--off can disable these fault types, which lib/simulator/model-host/plan/plan.ts describes, or "all":
${wrapWords(faultKinds, '  ').join('\n')}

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
lib/simulator/model-host/plan/plan.ts explains them all.

Main fields in the output of --seeds with --json:
  failures               Number of failed runs.
  failed                 The first failed runs, each with a command to reproduce
                         it.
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
  1: 'a guarantee was violated, or a required code path was not reached',
  130: 'interrupted (--seeds prints the results so far)',
})}`;
}
