/**
 * Decides whether the results of a benchmark are valid, for every mode and target. An invalid run
 * fails the command, cannot pass a baseline check and is never saved as a baseline.
 */

import { quote } from '../../core/errors.ts';
import { InputError } from '../../terminal/exit.ts';
import { formatCount, plural } from '../../terminal/output.ts';
import { operationLabel } from '../plan/descriptions.ts';
import { commandsOf } from '../plan/plan.ts';
import { failureOf, type Session } from '../run/session.ts';
import { recordName } from '../workloads/ycsb/records.ts';
import type { Notice } from './notices.ts';

/** A type of operation with fewer attempts can fail every time by chance. */
const ATTEMPTS_MIN = 10;

/** The fractions of reads without a record above which a run gets a notice, and is invalid. */
const NOT_FOUND_SHARE = { notice: 0.1, invalid: 0.5 } as const;

const SAMPLED_RECORDS_MAX = 32;

/** Returns a message that says why the results of a side are invalid, or `null` if they are valid. */
export function invalidityOf(session: Session): string | null {
  const problem = problemOf(session);
  return (
    failureOf([session]) ??
    (problem && `The results of ${session.target.label} are invalid: ${problem}`)
  );
}

function problemOf({ plan, measured }: Session): string | null {
  const { operations, errors, errorsByCode, byOperation } = measured.report();
  const notFound = measured.notFound - measured.deleted;
  const codes = Object.keys(errorsByCode).join(', ');
  if (operations > 0 && errors === operations) return `every operation failed (${codes}).`;
  const broken = Object.entries(byOperation).find(
    ([, one]) => one.operations >= ATTEMPTS_MIN && one.errors === one.operations,
  );
  // In a timeline, an outage of all writes or all reads can be the subject of the measurement.
  if (broken !== undefined && commandsOf(plan).length === 0) {
    return `the operation ${quote(operationLabel(plan, broken[0]))} failed every time (${codes}).`;
  }
  if (notFound <= NOT_FOUND_SHARE.invalid * measured.reads) return null;
  return `${describeMisses(notFound, measured.reads)}. Check that the workload reads the records that were loaded.`;
}

/** Returns warnings about results that may be invalid. A module can do these things on purpose. */
export function validityNoticesOf(session: Session): Notice[] {
  const { plan, target, measured } = session;
  const notices = (session.module?.idleOperations() ?? []).map(
    (name): Notice => ({
      code: 'no-work',
      message: `${target.label}: the operation ${quote(name)} never waited for a request, so its figures do not measure the cluster. Return or await each promise, and iterate over each scan.`,
    }),
  );
  // A YCSB workload can delete so many of its records that it no longer measures much.
  const isDepleted =
    plan.requests === null && measured.notFound > NOT_FOUND_SHARE.invalid * measured.reads;
  const [missing, reads, shareMax] =
    plan.module === null
      ? [
          measured.notFound - (isDepleted ? 0 : measured.deleted),
          measured.reads,
          NOT_FOUND_SHARE.notice,
        ]
      : [measured.absentKeyReads, measured.report().cache?.reads ?? 0, NOT_FOUND_SHARE.invalid];
  if (missing > shareMax * reads && invalidityOf(session) === null) {
    const message = `${target.label}: ${describeMisses(missing, reads)}, so the results do not represent reads of stored data.`;
    notices.push({ code: 'not-found', message });
  }
  return notices;
}

function describeMisses(missing: number, reads: number): string {
  return `${formatCount(missing)} of ${plural(reads, 'read')} found no record`;
}

/**
 * Reads a sample of the records that `--no-load` expects. The run itself might not reveal that they
 * are missing, because updates create them and scans skip them.
 * @throws {InputError} if most of them are missing
 */
export async function checkLoadedRecords({ plan, target }: Session): Promise<void> {
  const { workload } = plan;
  if (
    !target.isLoaded ||
    (plan.module ?? plan.requests) !== null ||
    workload.proportions.INSERT === 1
  )
    return;
  const { insertStart, insertCount } = workload;
  const count = Math.min(SAMPLED_RECORDS_MAX, insertCount);
  let missing = 0;
  for (let index = 0; index < count; index++) {
    const record = insertStart + Math.floor(((index + 0.5) * insertCount) / count);
    if ((await target.store.read(recordName(workload, record))) === undefined) missing += 1;
  }
  if (missing <= NOT_FOUND_SHARE.invalid * count) return;
  throw new InputError(
    `--no-load expects ${plural(insertCount, 'record')}, but a sample of ${count} found only ${count - missing} for ${target.label}. Pass the same --records, settings and workload properties as for the load, or remove --no-load.`,
  );
}
