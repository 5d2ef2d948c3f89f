/**
 * Opens the targets of a benchmark: its clusters, and the stores of `--against`.
 *
 * Invariant: every target that was opened is closed, even after a failure or Ctrl-C. If its records
 * cannot be removed, the command says what is left.
 */
import { ExitStatus, errorLine } from '../../terminal/exit.ts';
import type { Output } from '../../terminal/output.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import type { BenchArguments } from '../options/arguments.ts';
import type { TargetAddress } from '../plan/addresses.ts';
import type { BenchPlan } from '../plan/plan.ts';
import { checkSides } from '../plan/side-checks.ts';
import { openDynamoDb } from './dynamodb.ts';
import { openRedis } from './redis.ts';
import { withRingletTargets } from './ringlet.ts';
import { openSqlite } from './sqlite.ts';
import type { Target } from './target.ts';

/** How long the cleanup may take before the command says what it is waiting for. */
const CLEANUP_NOTICE_MS = 2000;

/** Runs `work` with the open targets, of which the first is a Ringlet cluster. */
export async function withTargets(
  plan: BenchPlan,
  given: BenchArguments,
  terminal: Terminal,
  work: (targets: readonly Target[]) => Promise<ExitStatus>,
): Promise<ExitStatus> {
  const { output, signal } = terminal;
  checkSides(plan, given);
  const opened = new Map<TargetAddress, Target>();
  let status: ExitStatus;
  let isClean: boolean;
  try {
    // Servers are opened first, so that one that is down is reported before any cluster starts.
    for (const other of plan.others) {
      if (other.kind === 'dynamodb') {
        opened.set(other, await openDynamoDb(other.text, other.label, signal));
      } else if (other.kind === 'redis') {
        opened.set(other, await openRedis(other.address, other.label, plan, signal));
      }
    }
    status = await withRingletTargets(plan, given, terminal, (own) => {
      // SQLite is opened after the clusters, because a new cluster needs an empty --data directory.
      const sqlite = plan.others.find(({ kind }) => kind === 'sqlite');
      if (sqlite !== undefined) opened.set(sqlite, openSqlite(given.durability, given.data));
      return work([...own, ...plan.others.map((other) => opened.get(other)!)]);
    });
  } finally {
    isClean = await closeAll([...opened.values()], output);
  }
  return isClean ? status : ExitStatus.Failed;
}

/** Closes the targets, and returns false if one of them could not remove its records. */
async function closeAll(targets: readonly Target[], output: Output): Promise<boolean> {
  const notice = "Removing the benchmark's records from the other stores...";
  const timer = setTimeout(() => output.remark(notice), CLEANUP_NOTICE_MS);
  const results = await Promise.allSettled(targets.map((target) => target.close()));
  clearTimeout(timer);
  const failures = results.filter((result) => result.status === 'rejected');
  for (const { reason } of failures) output.remark(errorLine(reason));
  return failures.length === 0;
}
