/** Packs checks into jobs. A job is one process, whose checks pass or fail together. */
import { batchCommand } from '../together/batch.ts';
import type { Check, Lock } from './check.ts';
import { PACK, QUICK_TIER, tarball } from './commands.ts';
import { totalSecondsOf } from './durations.ts';

/** Longer batches would start fewer processes, but leave cores idle at the end of a run. */
const BATCH_SECONDS_MAX = 60;

/** A batch is passed in an environment variable, which Windows limits to 32,767 characters. */
const BATCH_CHECK_COUNT_MAX = 200;

/** A job counts as hung after 30 minutes plus this multiple of its usual CPU time. */
const LIMIT_SECONDS_MIN = 1800;
const LIMIT_FACTOR = 6;

export interface Job {
  readonly name: string;
  /** The names of the job's checks. */
  readonly checks: readonly string[];
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** The limit on the job's elapsed time. */
  readonly limitSeconds: number;
  /** The jobs that must pass first, if they are part of the run. */
  readonly needs: readonly string[];
  readonly lock: Lock | undefined;
  /** True if the job uses all cores, so that no other job starts while it runs. */
  readonly isExclusive: boolean;
}

/** Returns the jobs in the order in which they should start. */
export function planJobs(checks: readonly Check[]): Job[] {
  const batches = [...Map.groupBy(checks, groupOf).values()].flatMap(splitIntoBatches);
  // Jobs that delay others start first. The longest follow, so that all cores finish together.
  const urgency = ([first]: Check[]) =>
    first!.name === QUICK_TIER ? 3 : first!.name === PACK ? 2 : first!.lock ? 1 : 0;
  const isPacked = checks.some(({ name }) => name === PACK);
  return batches
    .sort((a, b) => urgency(b) - urgency(a) || totalSecondsOf(b) - totalSecondsOf(a))
    .map((batch) => createJob(batch, isPacked));
}

/** Returns a key that is equal for the checks that may share a process. */
function groupOf(check: Check): string {
  if (check.kind === 'command') return `command ${check.name}`;
  if (check.kind === 'mutant') return 'mutant';
  if (check.isIsolated || check.lock !== undefined) return check.tests.file;
  if (check.tier === 'quick') return 'quick';
  return /^(threads\/)?[^/]+/.exec(check.name)![0];
}

function splitIntoBatches(checks: readonly Check[]): Check[][] {
  const batches: Check[][] = [];
  for (const check of checks) {
    const last = batches.at(-1);
    const fits =
      last !== undefined &&
      last.length < BATCH_CHECK_COUNT_MAX &&
      totalSecondsOf([...last, check]) <= BATCH_SECONDS_MAX;
    if (fits) last.push(check);
    else batches.push([check]);
  }
  return batches;
}

function createJob(batch: readonly Check[], isPacked: boolean): Job {
  const first = batch[0]!;
  const { argv, env = {}, needs = [] } = commandOf(batch);
  // These tests pack their own copy of the project unless the run provides a tarball.
  const usesTarball =
    needs.includes(PACK) ||
    (isPacked && batch.some(({ name }) => /^(cli\/documents|package\/package)/.test(name)));
  return {
    name: batch.length === 1 ? first.name : `${first.name} and ${batch.length - 1} more`,
    checks: batch.map(({ name }) => name),
    argv,
    env: usesTarball ? { ...env, RINGLET_TARBALL: tarball } : env,
    limitSeconds: Math.round(LIMIT_SECONDS_MIN + LIMIT_FACTOR * totalSecondsOf(batch)),
    needs: usesTarball ? [PACK, ...needs] : needs,
    lock: first.lock,
    isExclusive: first.kind === 'command' && first.isExclusive === true,
  };
}

function commandOf(
  batch: readonly Check[],
): Pick<Job, 'argv'> & Partial<Pick<Job, 'env' | 'needs'>> {
  const first = batch[0]!;
  if (first.kind === 'command') return first;
  if (first.kind === 'mutant') {
    const ids = batch.flatMap((check) => (check.kind === 'mutant' ? check.id : []));
    // A test that fails without its mutant is reported by its own check, which every release runs.
    return { argv: ['node', 'test/mutants/main.ts', '--jobs', '1', '--assume-tests-pass', ...ids] };
  }
  const selections = batch.flatMap((check) =>
    check.kind === 'tests' ? { name: check.name, ...check.tests } : [],
  );
  const { args, env } = batchCommand(selections, first);
  return { argv: ['node', ...args], env };
}
